{{- $kubelet := clean (toString .Values.kubeletDir) }}
{{- include "voldfs.check" (list $kubelet "/.+" "kubeletDir must be an absolute path, such as /var/lib/kubelet.") }}
{{- include "voldfs.check" (list .Values.image "[^\\s\\[]*" "image must be the whole name of an image, with its tag.") }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: voldfs-node
  namespace: {{ quote .Release.Namespace }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: voldfs, app.kubernetes.io/component: node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: voldfs, app.kubernetes.io/component: node}
    spec:
      {{- include "voldfs.pod" . | nindent 6 }}
      # The mounts' daemons outlive this pod. So they need the node's network, its process namespace and a cgroup outside of the pod's.
      hostPID: true
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      {{- include "voldfs.placement" (list .Values "node" (list (dict "operator" "Exists"))) | nindent 6 }}
      volumes:
        - {name: kubelet, hostPath: {path: {{ quote $kubelet }}, type: Directory}}
        - {name: cgroups, hostPath: {path: /sys/fs/cgroup, type: Directory}}
      containers:
        - name: driver
          image: {{ include "voldfs.image" . }}
          args:
            - --services=node
            - --node_id=$(NODE_NAME)
            - {{ printf "--endpoint=unix://%s/plugins/voldfs/csi.sock" $kubelet | quote }}
            - {{ printf "--state_dir=%s/plugins/voldfs" $kubelet | quote }}
            - {{ printf "--registration=%s/plugins_registry/voldfs.sock" $kubelet | quote }}
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
            # The plugin does not start unless this directory exists, which proves that kubeletDir is kubelet's.
            - {name: VOLDCSI_POD_DIR, value: {{ printf "%s/pods/$(POD_UID)" $kubelet | quote }}}
          securityContext: {privileged: true}
          {{- include "voldfs.resources" (list .Values "node" "resources") | nindent 10 }}
          # The plugin exits at once on a node that cannot work. Without this delay the pod would be ready for a moment,
          # which can be enough for `helm install --wait`.
          startupProbe:
            exec: {command: [/usr/bin/voldcsi, --version]}
            initialDelaySeconds: 2
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 30
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: kubelet, mountPath: {{ quote $kubelet }}, mountPropagation: Bidirectional}
            - {name: cgroups, mountPath: /sys/fs/cgroup}
