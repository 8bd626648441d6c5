"""Lock files with vendor packages."""

import hashlib

from tests.hexhub.vendors import PRO

CHECKSUM = hashlib.sha256(PRO).hexdigest()
MIX_LOCK = f'%{{"oban_pro": {{:hex, :oban_pro, "1.0.0", "", [:mix], [], "oban", "{CHECKSUM}"}}}}'
REBAR_LOCK = (
    '{"1.2.0",[{<<"oban_pro">>,{pkg,<<"oban_pro">>,<<"1.0.0">>},0}]}.\n'
    f'[{{pkg_hash_ext,[{{<<"oban_pro">>,<<"{CHECKSUM}">>}}]}}].\n'
)
