{{- /*
Rejects values that contradict the release's installed StatefulSets. "helm template" sees none.
Kubernetes would reject another claim template without naming the cause, and would accept other names.
*/ -}}
{{- define "chronik.checkInstalled" -}}
{{- $name := include "chronik.name" . -}}
{{- $path := include "chronik.chartPath" . -}}
{{- if .Release.IsUpgrade -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
{{- /* A release can include this chart several times. The sets of 0.4.0 have no path. */ -}}
{{- $samePath := eq (dig "annotations" "chronik/chart-path" $path .metadata) $path -}}
{{- $sameChart := regexMatch (printf `^%s-\d+\.` $.Chart.Name) (dig "labels" "helm.sh/chart" "" .metadata) -}}
{{- $sameRelease := eq (dig "annotations" "meta.helm.sh/release-name" "" .metadata) $.Release.Name -}}
{{- $sameName := has .metadata.name (list $name (printf "%s-more" $name)) -}}
{{- if and $sameChart $sameRelease (or $samePath $sameName) (dig "selector" "matchLabels" "chronik/set" "" .spec) -}}
{{- if not $sameName -}}
{{- fail (printf "This release has the StatefulSet %s. Renaming it to %s would replace the nodes with new ones on empty volumes. Keep fullnameOverride as it was at the installation" .metadata.name $name) -}}
{{- end -}}
{{- /* The second set starts after the founders. The first one lists them, unless there is only one. */ -}}
{{- $founders := sub (dig "ordinals" "start" 1 .spec) 1 | max 1 -}}
{{- range (first .spec.template.spec.containers).args -}}
{{- if hasPrefix "--peers=" . }}{{ $founders = len (splitList "," .) }}{{ end -}}
{{- end -}}
{{- if ne (int $founders) (int $.Values.founders) -}}
{{- fail (printf "founders is %d, but the cluster has %d. A change would move nodes to new, empty volumes. Set founders=%d, and scale with replicas" (int $.Values.founders) $founders $founders) -}}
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

{{- /* Where this chart is in the release, without the name of the top chart. */ -}}
{{- define "chronik.chartPath" -}}
{{- splitList "/" .Template.BasePath | rest | join "/" -}}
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
