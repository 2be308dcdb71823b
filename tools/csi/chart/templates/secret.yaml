{{- include "voldfs.check" (list .Values.secretName "[a-z0-9]([-a-z0-9.]*[a-z0-9])?" "secretName must be the name of a Secret, such as voldfs.") }}
{{- if or .Values.servers .Values.volume .Values.secret .Values.port }}
{{- $servers := join "," .Values.servers }}
{{- $secret := .Values.secret | toString | trim }}
{{- $server := "[-A-Za-z0-9_.:]+|\\[[0-9A-Fa-f:.]+\\]" }}
{{- include "voldfs.check" (list $servers (printf "(%s)(,(%s))*" $server $server) "servers must list host names or addresses: --set 'servers={server1,server2}'") }}
{{- if regexMatch "(^|,)[^:,]*:[^:,]*(,|$)" $servers }}{{ fail "servers must not have ports. The value port gives the map port." }}{{ end }}
{{- include "voldfs.check" (list .Values.volume "[-A-Za-z0-9_.]+" "volume must be the name of a volume, without a directory: --set volume=vol") }}
{{- include "voldfs.check" (list $secret "[0-9A-Fa-f]{64}" "secret must be the 64 digits that `voldctl volume secret` prints: --set-file secret=FILE") }}
{{- $port := toString (.Values.port | default "") }}
{{- if and $port (not (and (regexMatch "^[1-9][0-9]{0,4}$" $port) (lt (atoi $port) 65535))) }}{{ fail "port must be a number from 1 to 65534." }}{{ end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote .Values.secretName }}
  namespace: {{ quote .Release.Namespace }}
  # PersistentVolumes name this Secret, and they outlive the release.
  annotations: {helm.sh/resource-policy: keep}
data:
  source: {{ printf "%s:/%s" $servers (toString .Values.volume) | b64enc | quote }}
  secret: {{ b64enc $secret | quote }}
  {{- with $port }}
  port: {{ b64enc . | quote }}
  {{- end }}
{{- /* `helm template` and `helm lint` see no cluster, and so no namespace either. */}}
{{- else if lookup "v1" "Namespace" "" "kube-system" }}
{{- $found := (lookup "v1" "Secret" .Release.Namespace .Values.secretName).data | default dict }}
{{- if not (and $found.source $found.secret) }}
{{- fail (printf "Set the values servers, volume and secret, or create the Secret %s with the keys source and secret in the namespace %s." .Values.secretName .Release.Namespace) }}
{{- end }}
{{- end }}
