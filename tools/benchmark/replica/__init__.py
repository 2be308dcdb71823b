"""tools/bench --replica: a volume of three replicas, each on a host of its own."""
