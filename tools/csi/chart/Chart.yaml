apiVersion: v2
name: voldfs
description: The CSI driver of voldfs. Each claim is a directory with a quota, on a volume whose servers are outside of Kubernetes.
type: application
version: 0.5.0
appVersion: 0.5.0
