{{- with .Values.storageClass }}
{{- include "voldfs.check" (list .name "[a-z0-9]([-a-z0-9.]*[a-z0-9])?" "storageClass.name must be a name of lowercase letters, digits, dots and hyphens.") }}
{{- include "voldfs.check" (list .reclaimPolicy "Delete|Retain" "storageClass.reclaimPolicy must be Delete or Retain.") }}
{{- if not (kindIs "slice" (.mountOptions | default list)) }}{{ fail "storageClass.mountOptions must be a list: --set 'storageClass.mountOptions={noatime}'" }}{{ end }}
{{- include "voldfs.check" (list .default "|true|false" "storageClass.default must be true or false.") }}
{{- /* Kubernetes refuses such a change too, but only after Helm has changed other objects, and without a remedy. */}}
{{- $old := lookup "storage.k8s.io/v1" "StorageClass" "" (toString .name) }}
{{- if and $.Release.IsUpgrade (eq ($old.provisioner | default "") "voldfs") }}
{{- $remedy := printf "Run `kubectl delete storageclass %s`, which harms no claim, and upgrade again." (toString .name) }}
{{- if ne $old.reclaimPolicy .reclaimPolicy }}
{{- fail (printf "The reclaim policy of a StorageClass cannot be changed. %s Existing volumes keep their policy until you patch them: see \"Changing the reclaim policy\" in docs/uses/kubernetes.md." $remedy) }}
{{- end }}
{{- if ne (dig "parameters" "csi.storage.k8s.io/provisioner-secret-name" "" $old) (toString $.Values.secretName) }}
{{- fail (printf "The Secret of a StorageClass cannot be changed. %s Keep the old Secret, which existing volumes still name." $remedy) }}
{{- end }}
{{- end }}
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ quote .name }}
  {{- if eq (toString .default) "true" }}
  annotations: {storageclass.kubernetes.io/is-default-class: "true"}
  {{- end }}
provisioner: voldfs
allowVolumeExpansion: true
reclaimPolicy: {{ .reclaimPolicy }}
{{- with .mountOptions }}
mountOptions: {{ toJson . }}
{{- end }}
parameters:
  {{- range list "provisioner" "controller-expand" "node-stage" "node-publish" }}
  csi.storage.k8s.io/{{ . }}-secret-name: {{ quote $.Values.secretName }}
  csi.storage.k8s.io/{{ . }}-secret-namespace: {{ quote $.Release.Namespace }}
  {{- end }}
{{- end }}
