"""Three replicas on models of spinning disks: tools/bench --slow-disk."""
