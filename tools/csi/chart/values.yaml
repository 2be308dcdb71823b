# docs/uses/kubernetes.md shows the commands.

# Some servers of the volume, as a list: --set 'servers={server1,server2,server3}'
servers: []
# The volume's name.
volume: ""
# The output of `voldctl volume secret`. Pass it with --set-file, which keeps it off the command line.
secret: ""
# The servers' map port, if it is not 24108.
port: ""

# The name of the Secret that the chart creates from the values above, in the release's namespace. If those values are not set, the
# Secret must already exist, with the keys `source` (SERVER[,SERVER...]:/VOLUME), `secret` and optionally `port`.
secretName: voldfs

storageClass:
  name: voldfs
  # Whether claims that name no class get this one.
  default: false
  # With Delete, deleting a claim removes its files. With Retain they stay. To change it later, delete the class first.
  reclaimPolicy: Delete
  # The options of mount.voldfs(8), except the ones that name files or directories.
  mountOptions: []

# The pod that creates, expands and deletes claims. nodeSelector, tolerations and resources are as in a pod.
controller:
  nodeSelector: {}
  tolerations: []
  resources: {requests: {cpu: 10m, memory: 32Mi}}
  # These apply to each of csi-provisioner and csi-resizer.
  sidecarResources: {requests: {cpu: 10m, memory: 32Mi}}

# The pod on each node. Claims can be mounted only on the nodes where it runs.
node:
  nodeSelector: {}
  tolerations: [{operator: Exists}]
  # These do not cover the mounts' daemons, which run outside of the pod.
  resources: {requests: {cpu: 10m, memory: 32Mi}}

# kubelet's --root-dir. It must not be a symbolic link.
kubeletDir: /var/lib/kubelet

# The default is the image that tools/csi/make-image builds: localhost/voldfs-csi:VERSION
image: ""
provisionerImage: registry.k8s.io/sig-storage/csi-provisioner:v6.3.0
resizerImage: registry.k8s.io/sig-storage/csi-resizer:v2.2.1
# As in a pod: [{name: NAME}]
imagePullSecrets: []
