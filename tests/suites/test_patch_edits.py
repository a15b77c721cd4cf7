"""The tool that builds patches, on the jars of a real release. No cluster is started."""

import zipfile
from dataclasses import replace

import pytest

from harness.core.builds.patch import read_patch
from harness.core.errors import UsageError
from tests.bench._seeded_bugs import SEEDED
from tests.patches.build import build_patch, main
from tests.patches.edits import Edit, read_edits

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

KAFKA = "4.4.0"
EDIT = Edit(
    owner="org.apache.kafka.raft.LeaderState",
    method="epoch",
    kind="before",
    subject="",
    code="return 7;",
    matches=1,
)

FIX = """
kafka = "4.4.0"

[[edit]]
class = "org.apache.kafka.server.partition.PendingShrinkIsr"
add_field = "private static int calls = 1;"

[[edit]]
class = "org.apache.kafka.server.partition.PendingShrinkIsr"
add_method = "private static boolean isSecondCall() { return calls++ == 2; }"

[[edit]]
class = "org.apache.kafka.server.partition.PendingShrinkIsr"
method = "isInflight"
before = "return isSecondCall();"
"""


@pytest.mark.parametrize("bug", SEEDED.values(), ids=SEEDED)
def test_a_seeded_bug_applies_and_passes_jvm_verification(bug, tmp_path):
    file = read_edits(bug.affected.edits)

    build_patch(file.kafka, file.edits, tmp_path / "bug.jar")

    edited = {f"{edit.owner.replace('.', '/')}.class" for edit in file.edits}
    assert read_patch(tmp_path / "bug.jar").classes == edited


def test_a_fix_can_add_members_and_always_gives_the_same_jar(tmp_path):
    (edits := tmp_path / "fix.toml").write_text(FIX)
    first, second = tmp_path / "first.jar", tmp_path / "second.jar"

    assert [main([str(edits), "--output", str(jar)]) for jar in (first, second)] == [0, 0]

    assert first.read_bytes() == second.read_bytes()
    with zipfile.ZipFile(first) as jar:
        (name,) = jar.namelist()
        assert b"isSecondCall" in jar.read(name)


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"owner": "kafka.Missing"}, "there is no class kafka.Missing"),
        ({"method": "missing"}, "matches 0 places, not 1"),
        ({"kind": "call", "subject": "missing"}, "matches 0 places, not 1"),
        ({"code": "missing();"}, "does not compile"),
        # Javassist does not check the type of an assignment.
        ({"code": "String text = new Object(); return text.length();"}, "JVM verification"),
    ],
)
def test_an_edit_that_does_not_apply_gives_no_jar(tmp_path, change, message):
    with pytest.raises(UsageError, match=message):
        build_patch(KAFKA, [replace(EDIT, **change)], tmp_path / "fix.jar")

    assert not (tmp_path / "fix.jar").exists()
