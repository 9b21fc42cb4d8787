// Package streams serves the parts of the Kubernetes API that come from nodes instead of the replicated state: the log,
// exec, attach and portforward subresources of pods, and metrics.k8s.io.
//
// Every call to the cluster uses the context of the request, which must identify the user. The managers and nodes
// therefore authorize and audit these calls like those of muster's own commands.
package streams

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/view"
)

// The timeouts of upgraded connections, which are the kubelet's defaults.
const (
	idleTimeout     = 4 * time.Hour
	creationTimeout = 30 * time.Second
)

// Source provides the current pods and nodes. Its methods are those of [view.State], and must be safe for concurrent use.
type Source interface {
	Pod(namespace, name string) (view.Pod, bool)
	Pods(namespace string) []view.Pod
	Nodes() []*corev1.Node
}

// Handler serves the requests. A method that returns an error has not written a response.
type Handler struct {
	conn   grpc.ClientConnInterface
	source Source
}

// New returns a handler that reaches the cluster through conn.
func New(conn grpc.ClientConnInterface, source Source) *Handler { return &Handler{conn, source} }

func (h *Handler) pod(namespace, name string) (view.Pod, error) {
	p, ok := h.source.Pod(namespace, name)
	if !ok {
		return p, apierrors.NewNotFound(corev1.Resource(kinds.Pods), name)
	}
	return p, nil
}

// container returns a pod and the name of the container that the query selects. The name is optional if the pod has
// only one container.
func (h *Handler) container(namespace, name string, query url.Values) (view.Pod, string, error) {
	p, err := h.pod(namespace, name)
	if err != nil {
		return p, "", err
	}
	container := query.Get("container")
	switch {
	case container == "" && len(p.Spec.Containers) == 1:
		container = p.Spec.Containers[0].Name
	case container == "":
		var all []string
		for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
			all = append(all, c.Name)
		}
		err = badRequest("a container name must be specified for pod %s, choose one of: [%s]", name, strings.Join(all, " "))
	case p.ContainerIndex(container) < 0:
		err = badRequest("container %s is not valid for pod %s", container, name)
	}
	return p, container, err
}

func badRequest(format string, args ...any) error {
	return apierrors.NewBadRequest(fmt.Sprintf(format, args...))
}

// flag reads a boolean parameter as Kubernetes does: every value except "0" and "false" is true.
func flag(query url.Values, name string) bool {
	return query.Has(name) && query.Get(name) != "0" && !strings.EqualFold(query.Get(name), "false")
}
