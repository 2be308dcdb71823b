apiVersion: apps/v1
kind: Deployment
metadata:
  name: voldfs-controller
  namespace: {{ quote .Release.Namespace }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: voldfs, app.kubernetes.io/component: controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: voldfs, app.kubernetes.io/component: controller}
    spec:
      {{- include "voldfs.pod" . | nindent 6 }}
      {{- include "voldfs.placement" (list .Values "controller" list) | nindent 6 }}
      serviceAccountName: voldfs-controller
      priorityClassName: system-cluster-critical
      # All containers have one user, because only its owner can open the driver's socket.
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - {name: socket, emptyDir: {}}
      containers:
        - name: driver
          image: {{ include "voldfs.image" . }}
          args: [--services=controller, "--endpoint=unix:///csi/csi.sock"]
          {{- include "voldfs.unprivileged" . | nindent 10 }}
          {{- include "voldfs.resources" (list .Values "controller" "resources") | nindent 10 }}
          volumeMounts: [{name: socket, mountPath: /csi}]
        {{- range $name, $image := dict "provisioner" .Values.provisionerImage "resizer" .Values.resizerImage }}
        {{- include "voldfs.check" (list $image "\\S+" (printf "%sImage must be the name of an image." $name)) }}
        - name: {{ $name }}
          image: {{ quote $image }}
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            {{- if eq $name "resizer" }}
            - --handle-volume-inuse-error=false
            {{- end }}
          {{- include "voldfs.unprivileged" . | nindent 10 }}
          {{- include "voldfs.resources" (list $.Values "controller" "sidecarResources") | nindent 10 }}
          volumeMounts: [{name: socket, mountPath: /csi}]
        {{- end }}
