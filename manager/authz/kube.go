package authz

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/kube/kubeclaim"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/kube/kuberbac"
	"github.com/muster/muster/internal/text"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// kubeRequest checks a request that comes from the Kubernetes API.
func (s *Scope) kubeRequest(p access.Permission, request proto.Message) error {
	switch r := request.(type) {
	case *kubepb.AuthorizeRequest:
		if r.GetAction() != nil && p == access.ReadStack {
			return s.checkAction(r.GetAction())
		}
		if r.GetShared() && p == access.ReadStack {
			return nil // the response is filtered
		}
		return s.checkNamespace(p, r.GetStack())
	case *kubepb.WriteVolatileRequest:
		return s.checkNamespace(p, r.GetDocument().GetStack())
	case *kubepb.WriteDocumentsRequest:
		checkVolume := func(v *clusterpb.DeclaredVolume) error { return ifExists(s.volume(p, v.GetSpec().GetName())) }
		return cmp.Or(
			s.checkNamespace(p, r.GetStack()),
			s.checkSources(r),
			s.checkReserved(r),
			s.checkEndpoints(r),
			s.checkIngresses(r),
			checkEach(r.GetObjects().GetVolumes(), checkVolume),
		)
	}
	return errUnknownRequest
}

// checkSources rejects a write to a ConfigMap or Secret that a privileged workload reads, even if the workload's
// translated spec stays the same. The new content could take effect later, when an admin makes another write, such as
// creating a missing ConfigMap or Secret.
func (s *Scope) checkSources(r *kubepb.WriteDocumentsRequest) error {
	if !slices.ContainsFunc(slices.Concat(r.GetPut(), r.GetDelete()), kubepod.IsSource) {
		return nil
	}
	return checkEach(r.GetObjects().GetServices(), func(d *clusterpb.DeclaredService) error {
		o := serviceObject(asService(d))
		// The declared spec does not have its stack label yet.
		o.Labels = map[string]string{stack.Label: r.GetStack()}
		return s.adminOnly(o, s.unheldPrivilege(o, d.GetSpec().GetTask()))
	})
}

// checkReserved reserves PersistentVolumes, StorageClasses and IngressClasses for admins.
// It also reserves the built-in ClusterRoles, which the bindings of all namespaces rely on.
func (s *Scope) checkReserved(r *kubepb.WriteDocumentsRequest) error {
	return checkEach(slices.Concat(r.GetPut(), r.GetDelete()), func(d *clusterpb.Document) error {
		if kuberbac.IsBuiltIn(d) {
			return access.CheckAdmin(s.user, "a change of a built-in ClusterRole")
		}
		if !kubename.IsReserved(d.GetResource()) {
			return nil
		}
		return access.CheckAdmin(s.user, "a change of "+d.GetResource())
	})
}

// checkEndpoints reserves the addresses outside the pods' network for admins. Nodes connect to such an address on behalf
// of a client, and can reach more than a pod can, such as their own ports and standalone containers.
func (s *Scope) checkEndpoints(r *kubepb.WriteDocumentsRequest) error {
	pods, _ := s.st.NetworkByName(kubename.Network)
	return checkEach(r.GetEndpointAddresses(), func(ip string) error {
		if isPodNetwork(pods) && kubepod.InNetwork(pods, ip) {
			return nil
		}
		return s.checkPrivileged(r.GetStack(), fmt.Sprintf("the endpoint %s outside the pods' network", text.Quote(ip)))
	})
}

// checkNamespace checks a permission for a namespace. An empty name means that the request covers all namespaces or
// is not namespaced.
func (s *Scope) checkNamespace(p access.Permission, name string) error {
	err := s.check(p, access.Stack(name))
	if err != nil && name == "" {
		return access.CheckUnscoped(s.user, p, "a request outside a single namespace")
	}
	return err
}

// filterStacks reduces a response to the namespaces that the user may read.
func filterStacks(f filter, r *kubepb.AuthorizeResponse) {
	r.AllStacks = access.AllowsAll(f.user, access.ReadStack)
	keep(&r.Stacks, func(name string) bool { return !r.GetAllStacks() && f.canRead(access.Stack(name)) })
}

func (d diff) document(documentID string) error {
	object := func(doc *clusterpb.Document) access.Object { return access.Stack(doc.GetStack()) }
	old, next, err := checkVersions(d, access.DeployStack, state.Document, documentID, object)
	return cmp.Or(err, d.before.checkTrustedBindings(old, next), d.before.checkClaimDeletion(old, next))
}

// checkClaimDeletion authorizes a write after which the Kubernetes API may delete claims and their volumes, as root.
func (s *Scope) checkClaimDeletion(old, next *clusterpb.Document) error {
	isEndangered := kubeclaim.Endangered(old, next)
	if isEndangered == nil {
		return nil
	}
	names := volumeapi.Names(s.st, func(v *clusterpb.VolumeSpec) bool {
		claim := kubename.Claim(v.GetLabels())
		return stack.Of(v) == next.GetStack() && claim != "" && isEndangered(claim) && !kubename.IsRetained(v.GetLabels())
	})
	return checkEach(names, func(name string) error { return s.checkOwnership("the removal of", name) })
}

func (d diff) balancer(balancerID string) error {
	object := func(b *clusterpb.Balancer) access.Object { return access.Stack(b.GetSpec().GetStack()) }
	old, next, err := checkVersions(d, access.DeployStack, state.Balancer, balancerID, object)
	if setting := access.BalancerSetting(old.GetSpec(), next.GetSpec()); err == nil && setting != "" {
		return d.after.checkPrivileged(next.GetSpec().GetStack(), fmt.Sprintf("the Service %s with %s", text.Quote(next.GetSpec().GetName()), setting))
	}
	return err
}

// checkSuccessors checks the successor volumes in a change. A successor is created once the old volume of the same name
// has been removed. That happens outside any user's request, so the successor must be authorized now.
func (s *Scope) checkSuccessors(c *raftpb.ChangeStack) (err error) {
	for _, v := range c.GetSuccessors() {
		err = cmp.Or(err, s.adminOnly(volumeObject(v.GetSpec()), access.VolumeSetting(v.GetSpec())))
	}
	return err
}

// isPodNetwork reports whether n is the network that the Kubernetes API created for the pods of all namespaces.
func isPodNetwork(n *clusterpb.Network) bool {
	return n.GetSpec().GetName() == kubename.Network && kubename.Owner(n.GetSpec().GetLabels()) != ""
}

// joinsPodNetwork reports whether an attachment connects a Kubernetes workload to the pods' network. Such an
// attachment needs no permission. Users cannot forge a workload, because only the Kubernetes API can set a service's
// owner label.
func joinsPodNetwork(st *state.State, service access.Object, a *clusterpb.AttachmentSpec) bool {
	n, _ := st.NetworkByName(a.GetNetwork())
	return isPodNetwork(n) && kubename.Owner(service.Labels) != ""
}
