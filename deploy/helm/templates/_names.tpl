{{- /* The name of the release, with the chart's name if it does not contain it. */}}
{{- define "highwater.name" -}}
{{- $name := .Release.Name }}
{{- if not (contains .Chart.Name $name) }}{{ $name = printf "%s-%s" $name .Chart.Name }}{{ end }}
{{- /* Pods get a suffix and a hash as a label, which may have 63 characters. */}}
{{- $name | trunc 46 | trimSuffix "-" }}
{{- end }}

{{- define "highwater.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "highwater.labels" -}}
{{ include "highwater.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "highwater.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- /* The addresses of the first voters for other nodes, as a TOML array. */}}
{{- define "highwater.firstVoters" -}}
{{- $name := include "highwater.name" . }}
{{- $voters := list }}
{{- range $index := until (int .Values.cluster.firstVoters) }}
{{- $voters = append $voters (printf "%s-%d.%s-nodes.%s.svc:7401" $name $index $name $.Release.Namespace) }}
{{- end }}
{{- toJson $voters }}
{{- end }}

{{- /* The settings of every node as environment variables; the values override the chart's own. */}}
{{- define "highwater.settings" -}}
{{- $own := printf "$(POD_NAME).%s-nodes.%s.svc" (include "highwater.name" .) .Release.Namespace }}
{{- $service := printf "%s.%s.svc" (include "highwater.name" .) .Release.Namespace }}
{{- $all := dict
  "data" (dict "dir" "/var/lib/highwater/data")
  "node" (dict "advertised" (printf "%s:7400" $own))
  "grpc" (dict "listen" "0.0.0.0:7400" "allow_insecure_network" true)
  "http" (dict "listen" "0.0.0.0:7480" "allow_insecure_network" true
    "hosts" (list $service (printf "%s.cluster.local" $service)))
  "kafka" (dict "listen" "0.0.0.0:9092" "allow_insecure_network" true "advertised" (printf "%s:9092" $own))
  "amqp" (dict "listen" "0.0.0.0:5672" "allow_insecure_network" true)
  "cluster" (dict "listen" "0.0.0.0:7401" "allow_insecure_network" true "advertised" (printf "%s:7401" $own)
    "rack" "$(ZONE)")
  "logging" (dict "format" "json")
}}
{{- if (.Values.redis).enabled }}
{{- $_ := set $all "redis" (dict "listen" "0.0.0.0:6379" "allow_insecure_network" true) }}
{{- end }}
{{- with .Values.security.certificateSecret }}
{{- $_ := set $all "tls" (dict "certificate" "/etc/highwater/tls/tls.crt" "key" "/etc/highwater/tls/tls.key"
  "authority" "/etc/highwater/tls/ca.crt" "node_names" (list (replace "$(POD_NAME)" "*" $own))) }}
{{- end }}
{{- with .Values.security.firstUser }}
{{- $_ := set $all "auth" (dict "first_user" . "first_password_file" "/etc/highwater/first-user/password") }}
{{- end }}
{{- if (.Values.bucket).url }}
{{- $_ := set $all "bucket" (pick .Values.bucket "url" "endpoint" "region") }}
{{- end }}
{{- $config := dict }}
{{- if .Values.config }}
{{- /* Evaluated only here, because Helm before 3.17 lacks this function. */}}
{{- $config = tpl "{{ fromToml .Values.config | toJson }}" . | fromJson }}
{{- with $config.Error }}{{ fail (printf "config is not valid TOML: %s" .) }}{{ end }}
{{- range $section, $settings := $config }}
{{- if not (kindIs "map" $settings) }}{{ fail (printf "config has %s outside of a section such as [auth]" $section) }}{{ end }}
{{- end }}
{{- end }}
{{- range $section, $settings := mustMergeOverwrite $all $config (deepCopy .Values.settings) }}
{{- range $name, $value := $settings }}
{{- /* Helm reads integers in a values file as floats, and large ones would be written with an exponent. */}}
{{- if kindIs "float64" $value }}{{ $value = int64 $value }}{{ end }}
{{- if kindIs "slice" $value }}{{ $value = join "," $value }}{{ end }}
{{ printf "HIGHWATER_%s__%s" (upper $section) (upper $name) }}: {{ toString $value | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Not empty if the ports use TLS, through whichever value. */}}
{{- define "highwater.tls" -}}
{{- (include "highwater.settings" . | fromYaml).HIGHWATER_TLS__CERTIFICATE | default "" }}
{{- end }}

{{- /* Not empty if the settings make clients log in. */}}
{{- define "highwater.login" -}}
{{- $all := include "highwater.settings" . | fromYaml }}
{{- coalesce $all.HIGHWATER_AUTH__FIRST_USER $all.HIGHWATER_AUTH__OIDC_ISSUER $all.HIGHWATER_AUTH__CERTIFICATE_USERS | default "" }}
{{- end }}
