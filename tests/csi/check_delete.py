"""Delete removes all of a claim, and nothing outside it."""

import functools
import os
import stat

import host
from claim import CREATE, DELETE, EXPAND, GIB, MIB, Claim, at_once, sized
from csi_site import NOBODY
from harness.checks import eventually, expect, run

DEPTH = 150  # the path is longer than PATH_MAX


def make_outside(site, name):
    outside = site.root / name
    (outside / "directory").mkdir(parents=True)
    (outside / "directory/file").write_text("kept")
    return outside


def tree(top):
    return {str(path): (path.lstat().st_mode, path.is_file() and path.read_text()) for path in top.rglob("*")}


def fill(directory, files):
    directory.mkdir(parents=True, exist_ok=True)
    for number in range(files):
        os.mknod(directory / f"{number:0100}")


def files_kept_by_a_move(site, moved, files):
    """Moves the claim, or the directory `moved` in it, out of a running Delete."""
    claim = Claim(site).create()
    fill(claim.directory / "outer/inner", files)
    copy, rescued = site.servers[0].brick / "claims" / claim.name / "outer/inner", site.root / f"rescued-{claim.name}"
    eventually(lambda: expect("the files on a brick", len(os.listdir(copy)), files))

    def move():
        eventually(lambda: expect("whether it has begun", len(list(copy.glob("*"))) < files, True), poll_s=0.005)
        return host.error_of(os.rename, claim.directory / moved, rescued)

    _, error = at_once(functools.partial(claim.call, DELETE), move)
    expect("whether the claim exists", claim.directory.exists(), False)
    return len(list(rescued.glob("**/inner/*"))) if error == "ok" else 0


def test_links_are_not_followed(site):
    claim, neighbour = Claim(site).create(), Claim(site).create()
    outside = make_outside(site, "linked")
    (neighbour.directory / "file").write_text("kept")
    before = tree(outside), tree(neighbour.directory)
    for number, place in enumerate(("../../linked", "/linked", outside, f"../{neighbour.name}", "..", ".", "none")):
        (claim.directory / f"link{number}").symlink_to(place)
    os.link(outside / "directory/file", claim.directory / "hard")
    os.link(neighbour.directory / "file", claim.directory / "neighbour's")
    claim.call(DELETE)
    expect("whether the claim exists", claim.directory.exists(), False)
    expect("what is outside", (tree(outside), tree(neighbour.directory)), before)


def test_a_claim_that_is_no_directory_is_left(site):
    Claim(site).create()
    outside = make_outside(site, "replaced")
    before, link, file = tree(outside), Claim(site), Claim(site)
    link.directory.symlink_to("../replaced")
    file.directory.write_text("kept")
    limits = set(site.limits())
    for claim in (link, file):
        for method in (DELETE, EXPAND):
            claim.expect(method, "FAILED_PRECONDITION", "directory")
        claim.expect(CREATE, "FAILED_PRECONDITION|ALREADY_EXISTS", "directory")
    expect("what is left", (tree(outside), link.directory.is_symlink(), file.directory.read_text()),
           (before, True, "kept"))
    expect("new limits", [path for path in set(site.limits()) - limits if path.startswith("/")], [])


def test_a_link_in_place_of_the_claims_directory_is_not_followed(site):
    claim = Claim(site, "directory").create()
    outside = make_outside(site, "elsewhere")
    before, claims = tree(outside), site.root / "claims"
    claims.rename(site.root / "moved")
    claims.symlink_to("elsewhere")
    for method in (DELETE, EXPAND, CREATE):
        claim.expect(method, "FAILED_PRECONDITION", "directory")
    expect("what is outside", tree(outside), before)
    claims.unlink()
    (site.root / "moved").rename(claims)


def test_only_children_of_the_claims_directory(site):
    claim = Claim(site).create()
    (claim.directory / "inner").mkdir()
    make_outside(site, "claims2")
    before = tree(site.root)
    for path in ("", "claims", f"claims/{claim.name}/inner", "claims2", "claims2/directory"):
        for volume in (site.volume_id, "vol"):
            for method in (DELETE, EXPAND):
                claim.expect(method, "INVALID_ARGUMENT", volume_id=f"{volume}/{path}")
    claim.call(DELETE, volume_id="vol/claims2/none")
    expect("the volume", tree(site.root), before)


def test_any_tree_goes(site):
    claim = Claim(site).create()
    parent = os.open(claim.directory, os.O_PATH)
    for _ in range(DEPTH):
        os.mkdir("d" * 30, dir_fd=parent)
        child = os.open("d" * 30, os.O_PATH, dir_fd=parent)
        os.close(parent)
        parent = child
    os.close(parent)
    for name, mode in (("closed", 0), ("sticky", 0o1777)):
        directory = claim.directory / name
        directory.mkdir()
        for kind in (stat.S_IFREG, stat.S_IFIFO, stat.S_IFSOCK):
            os.mknod(os.fsencode(directory) + b"/\xff\n%d" % kind, kind)
        os.chown(directory, NOBODY - 1, NOBODY - 1)
        directory.chmod(mode)
    claim.directory.chmod(0)
    claim.call(DELETE)
    expect("whether the claim exists", claim.directory.exists(), False)
    claim.call(DELETE)


def test_the_refusal_has_the_path_of_a_protected_file(site):
    for flag, names, shown in (("i", ["deep", "down"], 'claim/deep/down/file"'),
                               ("a", ["d" * 150] * 3, f'claim/{"/".join(["d" * 150] * 3)}/file"'),
                               ("i", [*["d" * 150] * 15, "last"], f'{"d" * 150}/last/file"')):
        claim = Claim(site, "claim").create()
        file = claim.directory.joinpath(*names, "file")
        file.parent.mkdir(parents=True)
        file.touch()
        run("chattr", f"+{flag}", file)
        code, message = claim.outcome(DELETE)
        run("chattr", f"-{flag}", file)
        expect(f"the code, and whether {message!r} has the path and the remedy",
               (code, shown in message, "chattr -ia" in message), ("FAILED_PRECONDITION", True, True))
        claim.call(DELETE)


def test_a_full_claim_goes_and_its_name_starts_afresh(site):
    claim = Claim(site, **sized(MIB)).create()
    expect("too much", host.error_of(host.write_synced, claim.directory / "file", bytes(2 * MIB)), "EDQUOT")
    claim.call(DELETE)
    claim.expect(EXPAND, "NOT_FOUND")
    claim.call(CREATE, **sized(GIB))
    expect("the new claim", (os.listdir(claim.directory), site.limits()[f"/claims/{claim.name}"]), ([], GIB))
    host.write_synced(claim.directory / "file", bytes(2 * MIB))


def test_twice_at_once(site):
    claim = Claim(site).create()
    (claim.directory / "file").touch()
    codes = {code for code, _ in at_once(*[functools.partial(claim.outcome, DELETE)] * 2)}
    expect("the codes but ABORTED, and the claim", (codes - {"ABORTED"}, claim.directory.exists()), ({"OK"}, False))


def test_a_long_delete_outlasts_its_deadline_and_aborts_a_second(site):
    """A fast machine gets another try with more files, and a busy one with more time."""
    for files, timeout in ((1100, 0.25), (3000, 0.5), (10_000, 2)):  # more than one page of a listing
        claim = Claim(site).create()
        fill(claim.directory, files)
        codes = [claim.outcome(DELETE, timeout=timeout)[0], claim.outcome(DELETE)[0]]
        if codes == ["DEADLINE_EXCEEDED", "ABORTED"]:
            break
    expect("the codes", codes, ["DEADLINE_EXCEEDED", "ABORTED"])
    eventually(lambda: expect("whether the claim exists", claim.directory.exists(), False))
    claim.retry(DELETE)


def test_what_is_moved_out_meanwhile_keeps_the_rest(site):
    """If the move comes too late, there is another try with more files."""
    for moved in ("", "outer"):
        expect(f"whether files are left in {moved or 'the claim'}",
               any(files_kept_by_a_move(site, moved, files) for files in (800, 3000, 10_000)), True)
