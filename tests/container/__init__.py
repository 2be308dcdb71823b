"""tools/fresh-check --container: tries the runtime image and compose.yaml without a container engine."""
