apiVersion: v2
name: holdfast
description: A Holdfast cluster as a StatefulSet
type: application
version: 0.1.0
appVersion: "0.1.0"
# Node ids start at 1, and come from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
