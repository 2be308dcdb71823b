# docs/uses/kubernetes.md shows the commands.

# Some servers of the volume, as a list: --set 'servers={server1,server2,server3}'
servers: []
# The volume's name.
volume: ""
# What `voldctl volume secret` prints. Give it with --set-file, which keeps it off the command line.
secret: ""
# The servers' map port, if it is not 24108.
port: ""

# The Secret that the chart makes of the values above, in the release's namespace. Without them it must exist already, with the keys
# `source` (SERVER[,SERVER...]:/VOLUME), `secret` and perhaps `port`.
secretName: voldfs

storageClass:
  name: voldfs
  # Whether claims that name no class get this one.
  default: false
  # With Delete, deleting a claim removes its files. With Retain they stay. To change it later, delete the class first.
  reclaimPolicy: Delete
  # Those of mount.voldfs(8), except the ones that name files or directories.
  mountOptions: []

# The pod that makes, expands and deletes claims. nodeSelector, tolerations and resources are as in a pod.
controller:
  nodeSelector: {}
  tolerations: []
  resources: {requests: {cpu: 10m, memory: 32Mi}}
  # For each of csi-provisioner and csi-resizer.
  sidecarResources: {requests: {cpu: 10m, memory: 32Mi}}

# The pod on each node. Claims can be mounted only on the nodes where it runs.
node:
  nodeSelector: {}
  tolerations: [{operator: Exists}]
  # These do not cover the mounts' daemons, which run outside of the pod.
  resources: {requests: {cpu: 10m, memory: 32Mi}}

# kubelet's --root-dir. It must not be a symbolic link.
kubeletDir: /var/lib/kubelet

# The default is the name that tools/csi/make-image gives: localhost/voldfs-csi:VERSION
image: ""
provisionerImage: registry.k8s.io/sig-storage/csi-provisioner:v6.3.0
resizerImage: registry.k8s.io/sig-storage/csi-resizer:v2.2.1
# As in a pod: [{name: NAME}]
imagePullSecrets: []
