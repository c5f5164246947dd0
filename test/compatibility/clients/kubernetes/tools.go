//go:build tools

// Package kubernetes holds no program: it keeps in go.sum what kube-apiserver is built from.
package kubernetes

import _ "k8s.io/kubernetes/cmd/kube-apiserver/app"
