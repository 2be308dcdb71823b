"""The cluster that the system tests in Python share: builds, nodes and mounts, in namespaces of their own."""
