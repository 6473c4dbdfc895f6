{{- $name := include "doubledutch.name" . }}
{{- if and .Release.IsInstall (ne (int .Values.replicas) 0) (lt (int .Values.replicas) (int .Values.founders)) }}
{{- fail (printf "founders is %d: bootstrapping needs that many pods, but replicas is %d" (int .Values.founders) (int .Values.replicas)) }}
{{- end }}
{{- $founders := list }}
{{- range until (int .Values.founders) }}
{{- $founders = append $founders (printf "%s-%d=%s-%d.%s-peers:7334" $name . $name . $name) }}
{{- end }}
# One configuration file per pod, which says whether the node bootstraps or joins the cluster. The
# setting is ignored once the node is a member.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "doubledutch.labels" . | nindent 4 }}
data:
  {{- range $i := until (max .Values.replicas .Values.founders | int) }}
  {{ $name }}-{{ $i }}.json: |
    {{- if or (ge $i (int $.Values.founders)) (has (toString $i) (toStrings $.Values.joining)) }}
    {"serve": {"join": "{{ $name }}-{{ eq $i 0 | ternary 1 0 }}.{{ $name }}-peers:7334"}}
    {{- else }}
    {"serve": {"cluster": "{{ join "," $founders }}"}}
    {{- end }}
  {{- end }}
