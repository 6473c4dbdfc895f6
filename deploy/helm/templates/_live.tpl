{{/* The templates in this file read the running release. Under "helm template", and so under Argo
CD, lookup finds nothing, and the values alone decide. */}}

{{/* "true" if no pod may bootstrap a cluster any more.

The founders bootstrap when all of them have empty volumes. If there are other pods, those may still
be serving, and there would be two clusters. So bootstrapping ends once a release with other pods
has had a ready pod, or has been restored from a backup. An annotation on the ConfigMap keeps that
fact for upgrades at which no pod is ready. */}}
{{- define "doubledutch.joinOnly" -}}
{{- $name := include "doubledutch.name" . }}
{{- $recorded := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "metadata" "annotations" "doubledutch-join-only" "" }}
{{- $readyPods := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "status" "readyReplicas" 0 }}
{{- $grown := and $readyPods (gt (int .Values.replicas) (int .Values.founders)) }}
{{- if or $recorded $grown (.Values.restore).enabled }}true{{ end }}
{{- end }}

{{/* The value minMachines. If it is not set, a release whose pods were allowed to share a machine,
and do, gets 1: a stricter rule could leave a pod Pending in the middle of an upgrade. */}}
{{- define "doubledutch.minMachines" -}}
{{- $machines := list }}
{{- if and .Release.IsUpgrade (not .Values.minMachines) }}
{{- range until (int .Values.replicas) }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" (include "doubledutch.name" $) .) | dig "spec" dict }}
{{- if and $pod.nodeName $pod.topologySpreadConstraints }}
{{- if ne (first $pod.topologySpreadConstraints | dig "nodeTaintsPolicy" "Ignore") "Ignore" }}
{{- $machines = append $machines $pod.nodeName }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if lt (len (uniq $machines)) (len $machines) }}1{{ else }}{{ .Values.minMachines | int }}{{ end }}
{{- end }}

{{/* Fails unless a restore starts from nothing. Pods with the old cluster's volumes would elect
their own leader, and serve behind the same Service as the restored pod. */}}
{{- define "doubledutch.checkRestore" -}}
{{- if .Release.IsUpgrade }}
{{- fail "restore.enabled works only with helm install; to finish a restore, upgrade with --set restore.enabled=false" }}
{{- end }}
{{- range until (max .Values.replicas .Values.founders | int) }}
{{- $claim := printf "data-%s-%d" (include "doubledutch.name" $) . }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- fail (printf "a restore needs new volumes, but the PVC %s exists; delete the PVCs of the old cluster" $claim) }}
{{- end }}
{{- end }}
{{- end }}
