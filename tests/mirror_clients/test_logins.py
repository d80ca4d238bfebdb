"""TLS, SASL and ACLs, against a real Kafka that gives the mirror only the permissions that the manual names."""

import json
import subprocess

import pytest
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    ResourcePatternType,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from apache import PASSWORD
from mirror import Mirror
from nodes import until
from topics import results
from users import AUDITED, audited, require_logins


def rule(user, operation, kind, name, pattern="LITERAL", permission="ALLOW"):
    resource = (ResourceType[kind], name, ResourcePatternType[pattern])
    return AclBinding(*resource, f"User:{user}", "*", AclOperation[operation], AclPermissionType[permission])


def set_password(kafka, password, mechanism=ScramMechanism.SCRAM_SHA_512):
    change = UserScramCredentialUpsertion("mirror", ScramCredentialInfo(mechanism, 4_096), password.encode())
    results(kafka.admin.alter_user_scram_credentials([change]))


def login(kafka, path, mechanism, password=PASSWORD):
    """Write a client's properties, and return the arguments for the listener that takes them."""
    lines = ["ssl.truststore.type=PEM", f"ssl.truststore.location={kafka.certs}/authority.crt"]
    if mechanism:
        quoted = password.replace('"', '\\\\"')
        jaas = f'a.LoginModule required \\\r\n  username="mirror" password="{quoted}";'
        lines += ["security.protocol=SASL_SSL", f"sasl.mechanism={mechanism}", f"sasl.jaas.config={jaas}"]
    else:
        lines += ["security.protocol=SSL", "ssl.keystore.type=PEM", f"ssl.keystore.location={kafka.certs}/mirror.pem"]
    (path / "client.properties").write_text("\r\n".join(lines))
    return kafka.listener("SASL_SSL" if mechanism else "SSL"), f"--config {path}/client.properties"


@pytest.fixture(scope="module")
def target(start, kafka):
    reading = [rule("mirror", it, "TOPIC", "m-", "PREFIXED") for it in ("READ", "DESCRIBE", "DESCRIBE_CONFIGS")]
    others = [rule("mirror", "DESCRIBE", "GROUP", "*"), rule("mirror", "DESCRIBE", "BROKER", "kafka-cluster")]
    results(kafka.admin.create_acls(reading + others))
    set_password(kafka, PASSWORD, ScramMechanism.SCRAM_SHA_256)
    set_password(kafka, PASSWORD)
    return require_logins(start(1, AUDITED | {"logging.filter": "debug"}))


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", None])
def test_each_login_copies_and_its_secret_is_shown_nowhere(kafka, mirror, name, tmp_path, mechanism):
    kafka.create(name)
    kafka.write(name, ["a"])
    kafka.commit(name, name, 1)
    shown = mirror.create(*login(kafka, tmp_path, mechanism))
    mirror.reach(1)
    until("the group is copied", lambda: [it["state"] for it in mirror.groups().values()] == ["copied"])
    assert mirror.status()["problems"] == []
    shown += json.dumps([mirror.status(), audited(mirror.nodes, action="create_mirror")]) + mirror.nodes.log()
    shown += mirror.nodes.output(f"dump {mirror.nodes.folder}/node-1")
    key = (kafka.certs / "mirror.key").read_text().splitlines()[1]
    assert "secret, with" not in shown
    assert key not in shown


def test_a_quota_and_logins_that_expire_only_slow_a_mirror_down(kafka, mirror, name, tmp_path):
    kafka.create(name)
    kafka.write(name, ["x" * 10_000] * 30, kafka.producer(batch_size=20_000))
    kafka.limit_reads("mirror", 100_000)
    mirror.create(*login(kafka, tmp_path, "SCRAM-SHA-256"))
    mirror.reach(30)
    assert "equal records: 30;" in mirror.run("verify")
    assert mirror.status()["problems"] == []


def test_a_wrong_password_is_refused_and_a_changed_one_is_reported(kafka, mirror, name, tmp_path):
    refusal = mirror.create(*login(kafka, tmp_path, "SCRAM-SHA-512", "mistaken"), fails=True)
    assert "refuses the login" in refusal
    assert "mistaken" not in refusal
    kafka.create(name)
    mirror.create(*login(kafka, tmp_path, "SCRAM-SHA-512"))
    mirror.reach(0)
    set_password(kafka, "newer")
    mirror.nodes.restart()
    assert "check the user, the password" in mirror.problem("refuses the login")
    mirror.run("update", login(kafka, tmp_path, "SCRAM-SHA-512", "newer")[1])
    kafka.write(name, ["a"])
    mirror.reach(1)
    set_password(kafka, PASSWORD)


def test_acls_follow_and_the_users_that_they_name_are_listed(kafka, mirror, name, tmp_path):
    kafka.create(name)
    results(kafka.admin.create_acls([rule("billing", "READ", "TOPIC", name)]))
    source, options = login(kafka, tmp_path, "PLAIN")
    plan = json.loads(mirror.create(source, f"{options} -o json"))
    assert "billing" in [it["name"] for it in plan["omissions"] if it["kind"] == "user"]
    until("the rule is copied", lambda: "billing" in mirror.nodes.command("acl list"))
    anything = (ResourceType.ANY, None, ResourcePatternType.ANY)
    selected = AclBindingFilter(*anything, "User:billing", None, AclOperation.ANY, AclPermissionType.ANY)
    results(kafka.admin.delete_acls([selected]))
    until("the rule is removed", lambda: "billing" not in mirror.nodes.command("acl list"))


def test_a_topic_that_is_denied_holds_up_no_other(kafka, mirror, name, tmp_path):
    for topic in (name, f"{name}-denied"):
        kafka.create(topic)
    source, options = login(kafka, tmp_path, "PLAIN")
    assert "the login may not describe it" in mirror.create(source, f"{options} --topic hidden")
    mirror.reach(0, topic=f"{name}-denied")
    results(kafka.admin.create_acls([rule("mirror", "ALL", "TOPIC", f"{name}-denied", permission="DENY")]))
    assert "allow Read" in mirror.problem(f"cannot copy topic '{name}-denied'")
    mirror.run("promote", name)


def test_a_group_is_not_current_while_its_topic_is_hidden(kafka, mirror, name, tmp_path):
    kafka.create(name)
    kafka.commit(name, name, 0)
    mirror.create(*login(kafka, tmp_path, "PLAIN"))
    until("the group is copied", mirror.groups)
    results(kafka.admin.create_acls([rule("mirror", "DESCRIBE", "TOPIC", name, permission="DENY")]))
    until("its age grows", lambda: mirror.groups()[name]["age_ms"] > mirror.status()["groups_age_ms"] + 3_000)


def test_a_group_that_is_denied_leaves_the_others_current(kafka, mirror, name, tmp_path):
    denied = f"{name}-denied"
    kafka.create(name)
    for group in (name, denied):
        kafka.commit(group, name, 0)
    mirror.create(*login(kafka, tmp_path, "PLAIN"))
    until("the groups are copied", lambda: len(mirror.groups()) == 2)
    results(kafka.admin.create_acls([rule("mirror", "ALL", "GROUP", denied, permission="DENY")]))
    assert "exclude" in mirror.problem(f"group '{denied}'")
    until("the other is newer", lambda: (it := mirror.groups())[name]["age_ms"] + 5_000 < it[denied]["age_ms"])


@pytest.mark.usefixtures("target")
def test_a_group_that_is_hidden_holds_up_a_promotion_also_after_a_restart(kafka, start, name, tmp_path):
    mirror, hiding = Mirror(start(1), name), [("GROUP", name), ("BROKER", "kafka-cluster")]
    kafka.create(name)
    kafka.create(f"{name}-unread")
    kafka.commit(name, name, 0)
    mirror.create(*login(kafka, tmp_path, "PLAIN"))
    until("the group is copied", mirror.groups)
    denials = [rule("mirror", "DESCRIBE", *resource, permission="DENY") for resource in hiding]
    results(kafka.admin.create_acls(denials))
    mirror.nodes.restart()
    mirror.run("promote", f"{name}-unread")
    assert f"group '{name}'" in mirror.run("promote", "--timeout 8s", fails=True)
    mirror.run("update", f"--exclude-group {name}")
    mirror.run("promote")
    of_cluster = (ResourceType.BROKER, None, ResourcePatternType.ANY, None, None, AclOperation.ANY)
    results(kafka.admin.delete_acls([AclBindingFilter(*of_cluster, AclPermissionType.DENY)]))


def test_a_client_certificate_from_kafkas_guides_is_accepted(kafka, mirror, name, tmp_path):
    # Without extensions, OpenSSL before 3.2 writes version 1.
    signer = f"-CA {kafka.certs}/client-authority.crt -CAkey {kafka.certs}/client-authority.key -set_serial 1"
    for line in (
        "req -newkey rsa:2048 -nodes -keyout key -subj /CN=mirror -out csr",
        f"x509 -req -in csr {signer} -out crt",
    ):
        subprocess.run(["openssl", *line.split()], cwd=tmp_path, check=True, capture_output=True)
    source, properties = login(kafka, tmp_path, None), tmp_path / "client.properties"
    properties.write_text(f"{properties.read_text()}\nssl.key.location={tmp_path}/key")
    assert "another key" in mirror.create(*source, fails=True)
    properties.write_text(f"{properties.read_text()}\nssl.certificate.location={tmp_path}/crt")
    kafka.create(name)
    assert name in mirror.create(*source)
    mirror.reach(0)
