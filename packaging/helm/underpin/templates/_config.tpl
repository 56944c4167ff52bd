{{/*
One node's configuration file. It takes a list of the root context, the number of founders and the
pod's number. Once the node is a member, /data/member overrides its id and its peers.
*/}}
{{- define "underpin.config" -}}
{{- $root := first . }}
{{- $founders := index . 1 }}
{{- $pod := last . }}
{{- $values := $root.Values }}
{{- $domain := include "underpin.domain" $root }}
{{- $ports := include "underpin.ports" $root | fromJson }}
{{- $host := printf "%s-%d.%s" $root.Release.Name $pod $domain }}

{{- $clients := dict }}
{{- range $name, $port := $ports }}
{{- $_ := set $clients $name (printf "0.0.0.0:%v" $port) }}
{{- end }}
{{- range $name, $addresses := $values.advertised }}
{{- if not (has $name $values.services) }}
{{- fail (printf "advertised has %s, but services does not" $name) }}
{{- end }}
{{- if lt (len $addresses) (int $values.nodes) }}
{{- fail (printf "advertised.%s has %d addresses, expected one for each of %v nodes" $name (len $addresses) $values.nodes) }}
{{- end }}
{{- $_ := set $clients (printf "%s_advertised" $name) (index $addresses $pod) }}
{{- end }}

{{- $config := dict
  "node" (dict "id" (add1 $pod) "data" "/data/node")
  "listen" (dict "peer" "0.0.0.0:7400" "http_open_to" "anyone" "resp_advertised" (printf "%s:%v" $host $ports.resp))
  "auth" (dict "login" "required" "password_file" "/run/underpin/password" "metrics" "login")
  "secrets" (dict "key_file" "/run/underpin/key")
  "audit" (dict "file" "/data/node/audit.log" "rotate_bytes" "128 MiB" "key_writes" "off")
  "sql" (dict "account_hosts" "enforce") }}
{{- if $values.tls.secretName }}
{{- $files := dict "certificate" "/run/underpin-tls/tls.crt" "key" "/run/underpin-tls/tls.key" }}
{{- $_ := set $config "tls" (merge $clients $files) }}
{{- $_ := set $config "peer_tls" (merge (dict "mode" "require" "ca" "/run/underpin-tls/ca.crt") $files) }}
{{- else }}
{{- $_ := merge $config.listen $clients }}
{{- end }}
{{- if hasKey $values.settings "cluster" }}
{{- fail "settings has the section cluster, which the chart writes itself" }}
{{- end -}}

[cluster]
secret_file = "/run/underpin/secret"
peers = { {{ range append (until $founders) $pod | uniq }}{{ if . }}, {{ end }}{{ add1 . }} = "{{ $root.Release.Name }}-{{ . }}.{{ $domain }}:7400"{{ end }} }
{{- range $section, $settings := mergeOverwrite $config (deepCopy $values.settings) }}

[{{ $section }}]
{{- range $key, $value := $settings }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}
