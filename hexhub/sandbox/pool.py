"""A pair of worker processes that keeps short tasks from queuing behind long ones."""

from __future__ import annotations

from typing import Any

from hexhub.sandbox.worker import Attachment, TaskTimeout, Worker


class WorkerPool:
    """Runs each task in the quick worker first, and reruns it in the slow worker on a timeout.

    Each worker has its own queue. The slow worker exits when it is idle.
    """

    def __init__(self, module: str) -> None:
        self._quick = Worker(module, keep_alive=True)
        self._slow = Worker(module, keep_alive=False)

    async def run_task(
        self,
        account: str,
        task: dict[str, object],
        attachment: Attachment | None = None,
        *,
        quick_s: float,
        slow_s: float,
    ) -> tuple[Any, int]:
        """Return the task's result (None if it failed) and the result's encoded size.

        `quick_s` and `slow_s` are the CPU time limits of the two attempts. Raises TaskTimeout if
        the second attempt also times out, and WorkerUnavailable.
        """
        try:
            return await self._quick.run_task(account, task, min(quick_s, slow_s), attachment)
        except TaskTimeout:
            return await self._slow.run_task(account, task, slow_s, attachment)

    async def close(self) -> None:
        """Stop both processes."""
        await self._quick.close()
        await self._slow.close()
