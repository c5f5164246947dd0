//go:build tools

// Package kubernetes contains no code. Its import keeps kube-apiserver's dependencies in go.mod and go.sum.
package kubernetes

import _ "k8s.io/kubernetes/cmd/kube-apiserver/app"
