apiVersion: v2
name: chronik
description: A log service that you can curl, replicated over a StatefulSet
type: application
# "make version" writes both versions.
version: 0.5.0
# The default image tag. Each release needs a new one, or pods keep their cached image.
appVersion: "0.5.0"
kubeVersion: ">=1.28.0-0"
home: https://github.com/chroniklog/chronik
icon: https://raw.githubusercontent.com/chroniklog/chronik/main/web/static/icon.svg
