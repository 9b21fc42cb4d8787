// Package translate plans writes of Kubernetes objects. A plan contains the documents to store and the services,
// secrets, configs, volumes and balancers that implement them. The package does no I/O. See DESIGN.md.
package translate

import (
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/cmd/helpers/internal/kube/kinds"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
)

// State is the stored state from which a write is planned. Plan does not modify the results of its methods.
type State interface {
	// Objects returns the stored objects of a namespace, including the Namespace itself, in any order.
	Objects(namespace string) []kinds.Object
	// Services returns the services of the namespace's workloads, in any order.
	Services(namespace string) []*clusterpb.Service
}

// Write is a change of one object.
type Write struct {
	// Object has the stored version and is defaulted, prepared and valid. If Delete is set, only its type, namespace
	// and name are read.
	Object kinds.Object
	// Delete deletes the object and its dependents instead of storing it.
	Delete bool
	// Now is the creation time of generated objects.
	Now time.Time
}

// Result is a planned write.
type Result struct {
	// Request lacks only index and dry_run.
	Request *kubepb.WriteDocumentsRequest
	// Object is the object as the request stores it. A Deployment has gained its revision annotation. Object is nil
	// for a deletion.
	Object kinds.Object
	// Warnings are single lines. Most start with the path of a field.
	Warnings []string
}

// Plan translates a write. It returns errors if muster cannot implement the object, or if the write would make the
// translation of another object invalid.
func Plan(s State, w Write) (Result, field.ErrorList) {
	return Result{}, nil
}
