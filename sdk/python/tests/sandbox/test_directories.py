import io
import os
import random
import tarfile

import pytest

import creto
from creto._archive import unpack


def snapshot(root):
    def content(path):
        if path.is_symlink():
            return os.readlink(path)
        return None if path.is_dir() else (path.read_bytes(), int(path.stat().st_mtime))

    return {p.relative_to(root): (p.lstat().st_mode, content(p)) for p in root.rglob("*")}


def test_round_trip_with_lost_responses(agent, sandbox, lossy_url, tmp_path):
    source, copy = tmp_path / "source", tmp_path / "copy"
    (source / "a/empty").mkdir(parents=True)
    (source / "tool").write_bytes(random.Random(1).randbytes(600_000))
    (source / "tool").chmod(0o700)
    os.utime(source / "tool", (10**9, 10**9))
    for name in "é" * 120, "line\nbreak\\", os.fsdecode(b"\xff"):
        (source / "a" / name).touch(0o400)
    (source / "a/link").symlink_to("../tool")
    (source / "alias").symlink_to("a")
    (source / "dangling").symlink_to("missing")
    (source / "a").chmod(0o500)
    with creto.Client(lossy_url, agent=agent) as client:
        lossy = client.attach_sandbox(sandbox.id)
        lossy.upload(source, "tree")
        lossy.download("tree", copy)
    assert snapshot(copy) == snapshot(source)

    sandbox.run("ln -s tree/a/empty shortcut", check=True)
    sandbox.download("shortcut", tmp_path / "empty")
    sandbox.upload(tmp_path / "empty", "empty")
    assert sandbox.list_files("empty") == []
    with pytest.raises(creto.SandboxError, match="larger than"):
        sandbox.download("tree", tmp_path / "limited", max_bytes=300_000)
    assert not (tmp_path / "limited").exists()
    with pytest.raises(creto.SandboxError) as error:
        sandbox.upload(source, "/usr/tree")
    assert error.value.kind == "read_only"


@pytest.mark.anyio
async def test_external_links_and_special_files(agent, sandbox, tmp_path, caplog):
    sandbox.run("mkdir links; cd links; ln -s /missing out; mkfifo pipe; touch z", check=True)
    async with creto.AsyncClient(agent=agent) as client:
        attached = await client.attach_sandbox(sandbox.id)
        with pytest.raises(creto.SandboxError, match=r"'out'.*external_links"):
            await attached.download("links", tmp_path)
        assert os.listdir(tmp_path) == ["z"]
        assert "skipped 'pipe'" in caplog.text
        await attached.download("links", tmp_path, external_links=True)
        await attached.upload(tmp_path, "links-again")
    assert sandbox.run("readlink links-again/out").stdout == "/missing\n"


def header(name, kind=tarfile.REGTYPE, target="", size=0):
    entry = tarfile.TarInfo(name)
    entry.type, entry.linkname, entry.size, entry.mode = kind, target, size, 0o755
    return entry.tobuf()


@pytest.fixture
def extract(tmp_path):
    """Extracts beside a directory that must not change, although links lead there."""
    root, outside = tmp_path / "root", tmp_path / "outside"
    root.mkdir()
    outside.mkdir()
    (outside / "file").write_text("kept")
    (root / "old").symlink_to(outside)
    (root / "file").symlink_to(outside / "file")
    before = snapshot(outside)
    yield lambda data, links=False: list(unpack(io.BytesIO(data + bytes(1024)), root, links))
    assert snapshot(outside) == before
    assert sorted(tmp_path.iterdir()) == [outside, root]


def test_invalid_archives(extract, tmp_path):
    for archive in (
        header("../outside/file"),
        header(str(tmp_path / "outside/file")),
        header("old/file"),
        header("old", tarfile.DIRTYPE),
        header("hard", tarfile.LNKTYPE, "../outside/file"),
        header("device", tarfile.CHRTYPE),
        header("up", tarfile.SYMTYPE, ".."),
        header("here", tarfile.SYMTYPE, ".") + header("up", tarfile.SYMTYPE, "here/.."),
        header("short", size=5000),
        header("first") + b"x" * 512,
    ):
        with pytest.raises(creto.SandboxError):
            extract(archive)
    extract(header("file"))
    assert not (tmp_path / "root/file").is_symlink()


def test_random_archives_stay_inside(extract):
    rng = random.Random(1)

    def path():
        return "/".join(rng.choices(["a", "b", "old", "file", "outside", "."], k=rng.randint(1, 2)))

    refused = 0
    for _ in range(500):
        kind = rng.choice([tarfile.REGTYPE, tarfile.DIRTYPE, tarfile.SYMTYPE])
        try:
            extract(header(path(), kind, rng.choice([path(), "..", "../outside"])), links=True)
        except creto.SandboxError:
            refused += 1
    assert 0 < refused < 500
