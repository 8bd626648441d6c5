apiVersion: v2
name: hexhub
description: A private Hex registry with documentation and a mirror of hex.pm
type: application
version: 0.13.0
appVersion: "0.13.0"
kubeVersion: ">=1.27.0-0"
keywords: [hex, elixir, erlang, gleam, registry]
