// Package kubeuser runs Kubernetes' clients against real nodes, and checks their output.
package kubeuser
