{{- define "voldfs.image" -}}
{{ .Values.image | default (print "localhost/voldfs-csi:" .Chart.AppVersion) | quote }}
{{- end }}

{{- /* The fields that the controller's pod and the nodes' pods share. */}}
{{- define "voldfs.pod" -}}
# The servers see the node's address, and their names are resolved as on the node.
hostNetwork: true
dnsPolicy: Default
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
{{- end }}

{{- /*
The next two take the values, "controller" or "node", and a third argument. They repeat the defaults of values.yaml,
which `helm upgrade --reuse-values` leaves out for a release of an older chart.
*/}}

{{- /* The third argument is the default for the tolerations. */}}
{{- define "voldfs.placement" -}}
{{- $name := index . 1 }}
{{- $given := index (index . 0) $name | default dict }}
{{- $tolerations := dig "tolerations" (index . 2) $given | default list }}
{{- if not (kindIs "slice" $tolerations) }}{{ fail (printf "%s.tolerations must be a list, as in a pod." $name) }}{{ end }}
{{- if not (kindIs "map" ($given.nodeSelector | default dict)) }}{{ fail (printf "%s.nodeSelector must map labels to their values." $name) }}{{ end }}
{{- $labels := dict "kubernetes.io/os" "linux" }}
{{- /* --set makes a number or a boolean of a value such as 1 or true, but a label's value is a string. */}}
{{- range $label, $value := $given.nodeSelector }}{{ $_ := set $labels $label (toString $value) }}{{ end -}}
nodeSelector: {{ toJson $labels }}
tolerations: {{ toJson $tolerations }}
{{- end }}

{{- /* The third argument is the name of the value. */}}
{{- define "voldfs.resources" -}}
{{- $given := index (index . 0) (index . 1) | default dict }}
{{- $resources := dig (index . 2) (dict "requests" (dict "cpu" "10m" "memory" "32Mi")) $given | default dict }}
{{- if not (kindIs "map" $resources) }}{{ fail (printf "%s.%s must have requests or limits, as in a container." (index . 1) (index . 2)) }}{{ end -}}
resources: {{ toJson $resources }}
{{- end }}

{{- define "voldfs.unprivileged" -}}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
  readOnlyRootFilesystem: true
{{- end }}

{{- /* Takes a value, a pattern and a sentence. The sentence must not quote the value, which may be a misplaced secret. */}}
{{- define "voldfs.check" -}}
{{- if not (regexMatch (printf "^(%s)$" (index . 1)) (toString (index . 0 | default ""))) }}{{ fail (index . 2) }}{{ end }}
{{- end }}
