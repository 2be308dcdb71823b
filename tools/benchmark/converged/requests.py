"""What a row of voldfs has asked of the bricks."""

from typing import NamedTuple

# Operations by their names in the bricks' metrics. Any other one is a question, which the primary answers alone.
CHANGES = {"create", "mknod", "symlink", "mkdir", "unlink", "rmdir", "rename", "link", "tmpfile", "setattr", "write",
           "fsync", "fallocate", "copy_range", "setxattr", "removexattr", "flags_set", "dir_update"}
NOT_AWAITED = {"release", "batch"}


class Requests(NamedTuple):
    sent: float  # as the mounts count them
    operations: dict[str, float]  # as the primaries count them

    def since(self, earlier: "Requests", amount: float) -> "Requests":
        """For each one of `amount` files or calls."""
        grown = {name: (count - earlier.operations.get(name, 0)) / amount for name, count in self.operations.items()}
        return Requests((self.sent - earlier.sent) / amount, {name: count for name, count in grown.items() if count})

    def round_trips(self) -> float:
        """That the application waits for on replica 3: to the primary, and for a change also to the secondaries."""
        # A brick also counts a read for content that the reply to an open carries, which is no request.
        carried = min(self.operations.get("read", 0), max(0, sum(self.operations.values()) - self.sent))
        return sum(count * (2 if name in CHANGES else 1)
                   for name, count in self.operations.items() if name not in NOT_AWAITED) - carried
