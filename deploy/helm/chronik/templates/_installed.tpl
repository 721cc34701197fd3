{{- /*
Rejects values that contradict the release's installed StatefulSets. "helm template" sees none.
Kubernetes would reject another claim template without naming the cause, and would accept other names.
*/ -}}
{{- define "chronik.checkInstalled" -}}
{{- $name := include "chronik.name" . -}}
{{- if .Release.IsUpgrade -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
{{- /* A parent chart can include this one several times, under different aliases. */ -}}
{{- $sameChart := regexMatch (printf `^%s-\d+\.` $.Chart.Name) (dig "labels" "helm.sh/chart" "" .metadata) -}}
{{- $sameRelease := eq (dig "annotations" "meta.helm.sh/release-name" "" .metadata) $.Release.Name -}}
{{- if and $sameChart $sameRelease (dig "selector" "matchLabels" "chronik/set" "" .spec) -}}
{{- if not (has .metadata.name (list $name (printf "%s-more" $name))) -}}
{{- fail (printf "This release has the StatefulSet %s. Renaming it to %s would replace the nodes with new ones on empty volumes. Keep fullnameOverride as it was at the installation" .metadata.name $name) -}}
{{- end -}}
{{- $claim := (first .spec.volumeClaimTemplates).spec -}}
{{- $size := $claim.resources.requests.storage -}}
{{- $from := include "chronik.bytes" $size | float64 -}}
{{- $to := include "chronik.bytes" $.Values.storage.size | float64 -}}
{{- if gt $to $from -}}
{{- fail (printf "storage.size is %s, but the StatefulSet %s has %s, and Kubernetes cannot change that in place. Expand the claims, run \"kubectl --namespace %s delete statefulset %s --cascade=orphan\", which keeps the pods running, and upgrade again (docs/operations/KUBERNETES.md#expand-the-volumes)" $.Values.storage.size .metadata.name $size $.Release.Namespace .metadata.name) -}}
{{- else if lt $to $from -}}
{{- fail (printf "storage.size is %s, but the StatefulSet %s has %s, and volumes cannot shrink. Set storage.size=%s" $.Values.storage.size .metadata.name $size $size) -}}
{{- end -}}
{{- $class := $claim.storageClassName | default "" -}}
{{- if ne $class ($.Values.storage.className | default "") -}}
{{- fail (printf "The StatefulSet %s has storage.className %q, which Kubernetes cannot change. Keep that value" .metadata.name $class) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* The bytes of a quantity, because Kubernetes stores 1024Mi as 1Gi. */ -}}
{{- define "chronik.bytes" -}}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x400 "Mi" 0x100000 "Gi" 0x40000000 "Ti" 0x10000000000 "Pi" 0x4000000000000 -}}
{{- $unit := regexFind "[A-Za-z]*$" (trim .) -}}
{{- if not (hasKey $units $unit) -}}
{{- fail (printf "storage.size %s has an unknown unit. Use a size such as 20Gi" .) -}}
{{- end -}}
{{- mulf (trim . | trimSuffix $unit) (get $units $unit) | ceil -}}
{{- end -}}
