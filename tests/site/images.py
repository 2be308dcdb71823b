"""What users do with images: files of several chunks, whose blocks a brick may share with a copy or a snapshot."""

import os

from extents import BLOCK
from harness.checks import expect
from machines import MIB
from work import FILE_BYTES_MAX, IMAGES_MAX, Work, spliced

CHUNK = 256 << 10  # A snapshot saves old data in these units.
CLONED_BYTES_MIN = MIB  # A brick copies a shorter range.
IMAGE_BYTES_MIN = CLONED_BYTES_MIN + CHUNK
LONG_RANGE_MAX = 3 * MIB // 2


def make_space_for(work: Work, count: int, spared: str = "") -> None:
    """Removes large files, so that so many new ones do not exceed IMAGES_MAX."""
    large = work.tree.large_files()
    for path in work.chance.sample([path for path in large if path != spared], max(0, len(large) + count - IMAGES_MAX)):
        work.remove(path)


def make_image(work: Work, top: str = "/") -> str | None:
    """Returns None for lack of room. Most images end within a block."""
    size = work.chance.randrange(IMAGE_BYTES_MIN, 2 * MIB, work.chance.choice((1, 1, BLOCK)))
    if path := work.create(top):
        work.write(path, 0, size)
    return path if path and len(work.tree[path].data) == size else None


def long_images(work: Work) -> list[str]:
    return [path for path in work.tree.large_files() if len(work.tree[path].data) >= IMAGE_BYTES_MIN]


def some_image(work: Work) -> str | None:
    """Returns one that is long enough to be cloned."""
    if path := work.some(long_images(work)):
        return path
    make_space_for(work, 1)
    return make_image(work)


def draw_offset(work: Work, end: int) -> int:
    """Returns one up to `end`, at the border of a chunk, at that of a block, or anywhere."""
    return work.chance.randrange(0, end + 1, work.chance.choice((CHUNK, BLOCK, BLOCK, 1)))


def copy_range(work: Work, source: str, start: int, size: int, target: str, offset: int) -> None:
    """Calls copy_file_range(2). The range may reach beyond the end of the source, as that of cp(1) does."""
    part = work.tree[source].data[start:start + size]

    def copy_all(file: int) -> None:
        with open(work.at(source), "rb", buffering=0) as origin:
            done = 0
            while done < size and (step := os.copy_file_range(origin.fileno(), file, size - done, start + done,
                                                              offset + done)):
                done += step
        expect(f"check 1: the bytes that were copied from {source} to {target}", done, len(part))

    work.change_data(target, f"copying {size} bytes at {start} of {source} to {offset} of",
                     spliced(work.tree[target].data, offset, part), copy_all)


def copy_into(work: Work, target: str) -> None:
    """Copies a range of an image over the target's data, or behind its end. The image may be the target itself."""
    if not (source := work.some(work.tree.large_files())):
        return
    chance, length = work.chance, len(work.tree[source].data)
    start = draw_offset(work, length - 1)
    size = chance.choice((FILE_BYTES_MAX, 1 + draw_offset(work, LONG_RANGE_MAX), CHUNK * chance.randint(1, 5)))
    offset = draw_offset(work, len(work.tree[target].data) + CHUNK)
    if chance.random() < 0.7:  # Only ranges that begin at the same place within a block can share blocks.
        offset += start % BLOCK - offset % BLOCK
    if work.tree.names[source] == work.tree.names[target]:
        size = min(size, abs(offset - start), length - start)  # The ranges must not overlap, and the source grows.
    if offset + min(size, length - start) > FILE_BYTES_MAX:
        size = FILE_BYTES_MAX - offset
    if size > 0:
        copy_range(work, source, start, size, target, offset)


def copy_behind(work: Work, target: str) -> None:
    """Copies a long, aligned range of an image behind the target's end. Such a range is what a brick clones."""
    if not (source := work.some(long_images(work))):
        return
    chance, length = work.chance, len(work.tree[source].data)
    start = chance.randrange(0, length - CLONED_BYTES_MIN, BLOCK)
    size = chance.choice((length - start, chance.randint(CLONED_BYTES_MIN, length - start)))
    offset = -(-len(work.tree[target].data) // BLOCK) * BLOCK + chance.choice((0, 0, BLOCK, CHUNK))
    if offset < FILE_BYTES_MAX:
        copy_range(work, source, start, min(size, FILE_BYTES_MAX - offset), target, offset)


def overwrite(work: Work, path: str) -> None:
    size = work.chance.choice((100, BLOCK, BLOCK, 65536, 2 * CHUNK + 5000))
    work.write(path, draw_offset(work, max(0, len(work.tree[path].data) - size)), size)


def truncate(work: Work, path: str) -> None:
    work.resize(path, draw_offset(work, min(len(work.tree[path].data) + CHUNK, FILE_BYTES_MAX)))


def punch(work: Work, path: str) -> None:
    work.punch(path, draw_offset(work, len(work.tree[path].data)), draw_offset(work, LONG_RANGE_MAX) or BLOCK)


CHANGES = (overwrite, overwrite, overwrite, copy_into, copy_into, copy_behind, truncate, punch)


def change_an_image(work: Work) -> None:
    if path := some_image(work):
        work.chance.choice(CHANGES)(work, path)


def copy_an_image(work: Work) -> None:
    """Copies all or part of one to a new file, and often changes the image or the copy at once."""
    if not (source := some_image(work)):
        return
    make_space_for(work, 1, spared=source)
    if not (target := work.create()):
        return
    if work.chance.random() < 0.6:
        work.copy_over(source, work.tree[source], target)
    else:
        work.write(target, 0, work.chance.randrange(1, 9000))
        copy_behind(work, target)
    for path in work.chance.sample((source, target), work.chance.randint(0, 2)):
        overwrite(work, path)


IMAGE_STEPS = (change_an_image, change_an_image, copy_an_image)
