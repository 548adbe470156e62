{{/*
A parent chart may include this chart several times. .Release.RegattaOverrides then maps the alias of
each cluster to its fullnameOverride. Like all conditions, those here yield "true" or nothing.
*/}}

{{/* The path from the release's chart, such as eu or billing/regatta; empty without a parent. */}}
{{- define "regatta.alias" -}}
{{- $path := get (.Template | default dict) "BasePath" | trimSuffix "/templates" -}}
{{- splitList "/charts/" $path | rest | join "/" -}}
{{- end -}}

{{- define "regatta.hasParent" -}}
{{- if omit (get .Release "RegattaOverrides" | default dict) "" }}true{{ end -}}
{{- end -}}

{{- define "regatta.hasSiblings" -}}
{{- if gt (len (get .Release "RegattaOverrides")) 1 }}true{{ end -}}
{{- end -}}

{{/*
The two prefixes that a cluster without fullnameOverride can have, as JSON: "used" and "unused". The
alias is part of the prefix only if it has to be, because existing clusters lack it. Takes a list of
the root context and an alias.
*/}}
{{- define "regatta.defaultPrefixes" -}}
{{- $release := (first .).Release -}}
{{- $plain := contains "regatta" $release.Name | ternary $release.Name (print $release.Name "-regatta") -}}
{{- $suffix := regexReplaceAll "[^a-z0-9]+" (lower (last .)) "-" | trimAll "-" -}}
{{- $aliased := has $suffix (list "" "regatta") | ternary $plain (printf "%s-%s" $release.Name $suffix) -}}
{{- $overrides := get $release "RegattaOverrides" | default dict | values -}}
{{- if gt (sub (len $overrides) (len (compact $overrides))) 1 -}}
{{- dict "used" $aliased "unused" $plain | toJson -}}
{{- else -}}
{{- dict "used" $plain "unused" $aliased | toJson -}}
{{- end -}}
{{- end -}}

{{/* The prefixes of all clusters of the release by their aliases, as JSON. */}}
{{- define "regatta.prefixes" -}}
{{- $prefixes := dict -}}
{{- range $alias, $override := get .Release "RegattaOverrides" | default dict -}}
{{- $_ := $override | default (include "regatta.defaultPrefixes" (list $ $alias) | fromJson).used | set $prefixes $alias -}}
{{- end -}}
{{- toJson $prefixes -}}
{{- end -}}

{{/*
Adding or removing an alias can change the prefix of another, and so replace its cluster with an empty
one. This is the StatefulSet that would then be lost, with the message that refuses it, as JSON.

Another alias, the "heir", may have that prefix now. It keeps the StatefulSet if the annotation
regatta-alias names it. With fullnameOverride, it also keeps one whose annotation does not name this
alias, such as one of chart 0.8, which has none.
*/}}
{{- define "regatta.renaming" -}}
{{- $alias := include "regatta.alias" . -}}
{{- $name := (include "regatta.defaultPrefixes" (list . $alias) | fromJson).unused -}}
{{- if or .Values.fullnameOverride (eq $name (include "regatta.fullname" .)) -}}
{}
{{- else -}}
{{- $problem := printf "the cluster %s would be replaced with an empty one of another name: set fullnameOverride=%s for its alias" $name $name -}}
{{- $renaming := dict "name" $name "alias" $alias "heir" "" "isHeirExplicit" false "problem" $problem -}}
{{- $_ := include "regatta.releaseSelector" (list . "node") | fromYaml | set $renaming "selector" -}}
{{- range $sibling, $prefix := include "regatta.prefixes" . | fromJson -}}
{{- if eq $prefix $name -}}
{{- $_ := set $renaming "heir" $sibling -}}
{{- $_ := get $.Release.RegattaOverrides $sibling | empty | not | set $renaming "isHeirExplicit" -}}
{{- $_ := print $problem ", and another fullnameOverride for the other alias" | set $renaming "problem" -}}
{{- end -}}
{{- end -}}
{{- toJson $renaming -}}
{{- end -}}
{{- end -}}

{{/* The names of the pods that lack the label regatta-cluster. Takes a list of the root context and a prefix. */}}
{{- define "regatta.unlabelledPods" -}}
{{- range $ordinal := until 9 -}}
{{- with lookup "v1" "Pod" (first $).Release.Namespace (printf "%s-%d" (last $) $ordinal) -}}
{{- if not (dig "metadata" "labels" "regatta-cluster" "" .) }} {{ .metadata.name }}{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Whether the running pods are selected by the label regatta-cluster. Those of chart 0.8 lack it. Under
`helm template`, files/prepare.py labels them. Helm waits until an upgrade finds no such pod, and until
the release has had a second cluster: a rollback then needs that hook, and the right to create its Role.
*/}}
{{- define "regatta.selectsByCluster" -}}
{{- $name := include "regatta.fullname" . -}}
{{- $key := print "RegattaSelectsByCluster/" $name -}}
{{- if not (hasKey .Release $key) -}}
{{- $selects := include "regatta.hasParent" . -}}
{{- if and $selects (include "regatta.isConnected" .) -}}
{{- $selected := lookup "v1" "Service" .Release.Namespace $name | dig "spec" "selector" "regatta-cluster" "" -}}
{{- $selects = and (or $selected (include "regatta.hasSiblings" .)) (not (include "regatta.unlabelledPods" (list . $name))) -}}
{{- end -}}
{{- $_ := set .Release $key $selects -}}
{{- end -}}
{{- if get .Release $key }}true{{ end -}}
{{- end -}}

{{/*
Whether `lookup` works, which it does not under `helm template`. Helm keeps its releases in Secrets, so
it may list them, and even an empty list is an object. The StatefulSet only saves that large request.
*/}}
{{- define "regatta.isConnected" -}}
{{- if not (hasKey .Release "RegattaIsConnected") -}}
{{- $found := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "regatta.fullname" .) -}}
{{- if not $found }}{{ $found = lookup "v1" "Secret" .Release.Namespace "" }}{{ end -}}
{{- $_ := set .Release "RegattaIsConnected" (not (empty $found)) -}}
{{- end -}}
{{- if .Release.RegattaIsConnected }}true{{ end -}}
{{- end -}}
