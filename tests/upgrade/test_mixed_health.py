"""Member health in a cluster with a member that sends no report."""

import json

from tests.hexhub.services.mail.servers import mail_server
from tests.ports import free_ports
from tests.support.issuer import issuing_beside as on_thread
from tests.support.members import start
from tests.support.node import ROOT
from tests.support.packages import tarball
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade


@releases.previous
def test_a_broken_leaders_email_moves_to_an_upgraded_voter(tmp_path, release):
    with on_thread(mail_server) as mailbox:
        url = f"smtp://127.0.0.1:{mailbox.port}"
        members = start(
            tmp_path,
            3,
            root=releases.check_out(release),
            SMTP_URL=url,
            HEXHUB_README_PICTURES="false",
        )
        try:
            members.wait_until_healthy()
            old, working, broken = members  # the first name would otherwise be the substitute
            broken.environment["SMTP_URL"] = f"smtp://127.0.0.1:{free_ports(1)[0]}"
            upgrade(working, members)
            upgrade(broken, members)
            broken.command("cluster", "transfer", broken.name)
            old.create_user("mara")
            key = old.create_key("mara", "api")
            working.operator("GET", "/cluster?probe=true")

            def problems():
                found = broken.operator("GET", "/cluster")["problems"]
                return [(each["member"], each["work"], each["avoided"]) for each in found]

            until(lambda: problems() == [(broken.name, "email", True)], problems)
            old.must_publish(tarball("acorn", "1.0.0", {"src/a.erl": b"-module(a).\n"}), key)
            sent = until(
                lambda: [m for m in mailbox.messages if "acorn" in m["Subject"]], "an email"
            )
            assert (len(sent), members.leader) == (1, broken)
            assert [node.request("GET", "/health/ready").status for node in members] == [200] * 3
        finally:
            members.stop()


@releases.previous
def test_doctor_diagnoses_an_older_member_that_the_list_shows_as_unchecked(tmp_path, release):
    def doctor(node):
        output = node.try_command("doctor", "--json")
        value = json.loads(output.stdout)
        found = {(each["check"], each["level"]) for each in value["findings"]}
        # The first comparison of the tables can occur between two runs.
        return output.code, found - {("tables", "note")}, value.get("other_members", [])

    (tmp_path / "hub.yaml").write_text("rulez: []")
    members = start(
        tmp_path,
        2,
        root=releases.check_out(release),
        HEXHUB_APPLY=str(tmp_path / "hub.yaml"),
        CLUSTER_EXPECT="2",
        HEXHUB_README_PICTURES="false",
    )
    try:
        members.wait_until_healthy()
        old, new = members
        upgrade(new, members)
        until(lambda: all(n.request("GET", "/health").status == 200 for n in members), "readiness")
        code, found, _ = doctor(old)
        assert (code, ("configuration", "bad") in found) == (1, True)
        old.root = ROOT  # only the CLI
        code, current, _ = doctor(old)
        assert code == 1
        # The older CLI reported its own open file limit, and the older node reports none.
        assert "files" not in {about for about, _ in current}
        assert {about for about, _ in current ^ found} <= {"upgrade", "defaults", "files"}
        _, own, _ = doctor(new)
        assert {about for about, level in own if level == "bad"} == {
            "configuration",
            "task hub_config_file",
        }
        until(lambda: "not checked" not in str(doctor(new)[2]), "the older member's results")
        until(
            lambda: any(
                each["level"] == "bad" and "hub1" in each["members"] for each in doctor(new)[2]
            ),
            "the older member's problem",
        )
    finally:
        members.stop()
