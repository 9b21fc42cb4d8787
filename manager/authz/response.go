package authz

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/id"
	kubepb "github.com/muster/muster/proto/kube/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
	systempb "github.com/muster/muster/proto/system/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Response filters a response: it removes the objects, names and addresses that the user may not read. It may also
// reject the entire response. It never modifies the objects of the state.
func (s *Scope) Response(response any) error {
	if err := s.filterObjects(response); err != nil {
		return err
	}
	if r, ok := response.(*systempb.ListItemsResponse); ok && !access.AllowsAll(s.user, access.ManageContainer) {
		anonymizeStandalone(r.GetItems())
		s.spareRestricted(r.GetItems())
	}
	// A CheckAccess response is not redacted: its reason quotes the name that the caller sent.
	_, echoes := response.(*accesspb.CheckAccessResponse)
	if m, ok := response.(proto.Message); ok && !echoes && (filter{s}).scoped() {
		filter{s}.redact(m)
	}
	return nil
}

// filterObjects removes the objects that the user may not read. It edits only lists and views, which belong to the
// response. The objects in them are shared with the state.
func (s *Scope) filterObjects(response any) error {
	f := filter{s}
	switch r := response.(type) {
	case *controlpb.ListServicesResponse:
		filterServices(f, r)
	case *controlpb.ListTasksResponse:
		keep(&r.Tasks, f.canReadTask)
	case *controlpb.ListRoutesResponse:
		keep(&r.Routes, func(v *controlpb.RouteView) bool { return f.canRead(routeOwner(s.st, v.GetRoute())) })
	case *routestatspb.GetRouteStatsResponse:
		keep(&r.Routes, func(v *routestatspb.RouteStats) bool { return f.canRead(routeOwner(s.st, v.GetRoute())) })
	case *controlpb.ListStacksResponse:
		keep(&r.Stacks, func(v *controlpb.StackView) bool { return f.canRead(access.Stack(v.GetStack().GetId())) })
	case *kubepb.AuthorizeResponse:
		filterStacks(f, r)
	case *controlpb.ListNetworksResponse:
		keep(&r.Networks, func(v *controlpb.NetworkView) bool {
			return isCommon(v.GetNetwork()) || f.canRead(networkObject(v.GetNetwork()))
		})
	case *controlpb.GetNetworkResponse:
		filterNetworkUsers(f, r)
	case *controlpb.CreateNetworkResponse:
		return s.check(access.ReadNetwork, networkObject(r.GetNetwork()))
	case *controlpb.ListFilesResponse:
		keep(&r.Files, func(v *controlpb.FileView) bool { return f.canRead(f.fileView(v)) })
	case interface{ GetFile() *controlpb.FileView }:
		return s.check(access.ReadFile, f.fileView(r.GetFile()))
	case *controlpb.ListNodesResponse:
		for _, v := range r.GetNodes() {
			f.nodeView(v)
		}
	case *controlpb.GetNodeResponse:
		f.nodeView(r.GetNode())
	case *statspb.ListStatsResponse:
		keep(&r.Tasks, func(t *statspb.TaskStats) bool { return f.canReadService(t.GetServiceId()) })
	case *containerspb.ListContainersResponse:
		keep(&r.Containers, f.canReadContainer)
	case interface{ GetContainerId() string }:
		return s.container(access.ReadService, r.GetContainerId())
	case interface{ GetService() *clusterpb.Service }:
		// Check the returned service, because a retried write finds it by ID, not by the name that was authorized.
		if svc := r.GetService(); svc != nil {
			return s.check(access.ReadService, serviceObject(svc))
		}
	case proto.Message:
		filterReports(f, r)
		return s.filterVolumes(r)
	}
	return nil
}

func filterReports(f filter, response proto.Message) {
	switch r := response.(type) {
	case *quorumpb.GetHealthResponse:
		keep(&r.Problems, f.canReadProblem)
	case *whypb.ListFindingsResponse:
		keep(&r.Findings, f.canReadFinding)
	case *whypb.ListSilencesResponse:
		keep(&r.Silences, f.canReadSilence)
	case *samplespb.GetHistoryResponse:
		keep(&r.Series, f.canReadSeries)
	}
}

func (s *Scope) filterVolumes(response proto.Message) error {
	f := filter{s}
	switch r := response.(type) {
	case *controlpb.PlanFailoverResponse:
		return s.checkFailoverGroup(r.GetNames())
	case interface{ GetVolume() *controlpb.VolumeView }:
		return s.check(access.ReadVolume, f.volumeView(r.GetVolume()))
	case *controlpb.ListVolumesResponse:
		keep(&r.Volumes, func(v *controlpb.VolumeView) bool { return f.canRead(f.volumeView(v)) })
	case *nodepb.ListVolumeSnapshotsResponse:
		filterSnapshots(f, r)
	case *backuppb.ListVolumeBackupsResponse:
		keep(&r.Backups, f.volumeBackup)
	case *backuppb.ListExposuresResponse:
		keep(&r.Exposures, f.exposure)
	case *backuppb.TestVolumeBackupResponse:
		r.Result = f.backupTestStatus(&clusterpb.BackupTestStatus{Passed: r.GetResult()}).GetPassed()
	case *controlpb.ListRestoresResponse:
		filterRestores(f, r)
	}
	return nil
}

func filterServices(f filter, r *controlpb.ListServicesResponse) {
	keep(&r.Services, func(v *controlpb.ServiceView) bool { return f.canRead(serviceObject(v.GetService())) })
	if f.scoped() {
		r.StateEtag = "" // with an ETag, caches would share the filtered list with other users
	}
}

func filterNetworkUsers(f filter, r *controlpb.GetNetworkResponse) {
	keep(&r.Users, func(u *controlpb.NetworkUser) bool { return f.canReadService(u.GetServiceId()) })
	keep(&r.Containers, func(*controlpb.NetworkTask) bool { return !f.scoped() })
}

// SeesEvent reports whether a user may see an event, based on the object's name and labels at the
// time of the event.
func SeesEvent(u *clusterpb.User, e *eventspb.Event) bool {
	o := access.Object{Kind: e.GetType(), Name: e.GetName(), Labels: e.GetLabels()}
	switch e.GetType() {
	case event.Cluster, event.Node:
		return true
	case event.Finding:
		return seesFinding(u, e)
	case event.Image:
		return access.AllowsAll(u, access.ReadImage)
	case event.Task:
		o.Kind, o.Name = event.Service, e.GetServiceName()
	}
	return mayRead(u, o)
}

// mayRead reports whether user u may read object o. If scopes do not apply to the object's kind, only admins may read
// the object.
func mayRead(u *clusterpb.User, o access.Object) bool {
	switch o.Kind {
	case event.Service:
		return access.Allows(u, access.ReadService, o)
	case event.Stack:
		return access.Allows(u, access.ReadStack, o)
	case event.Secret, event.Config:
		return access.Allows(u, access.ReadFile, o)
	case event.Network:
		return access.Allows(u, access.ReadNetwork, o)
	case event.Volume:
		return access.Allows(u, access.ReadVolume, o)
	}
	return access.IsAdmin(u)
}

// filter determines which parts of a response the user may read.
type filter struct{ *Scope }

func (f filter) scoped() bool { return !access.AllowsAll(f.user, access.ReadService) }

func (f filter) canRead(o access.Object) bool { return mayRead(f.user, o) }

func (f filter) canReadTask(t *clusterpb.Task) bool { return f.canRead(taskObject(f.st, t)) }

func (f filter) canReadContainer(c *containerspb.Container) bool {
	if c.GetStandalone() != nil {
		return access.AllowsAll(f.user, access.ManageContainer)
	}
	return f.canReadTask(c.GetTask())
}

func (f filter) canReadService(serviceID string) bool {
	return f.canRead(serviceObjectByID(f.st, serviceID))
}

// fileView filters a view and returns its access object.
func (f filter) fileView(v *controlpb.FileView) access.Object {
	keep(&v.Users, func(u *controlpb.FileUser) bool { return f.canReadService(u.GetServiceId()) })
	return fileObject(v.GetFile())
}

// volumeView filters a view and returns its access object.
func (f filter) volumeView(v *controlpb.VolumeView) access.Object {
	keep(&v.Services, func(name string) bool {
		svc, _ := f.st.ServiceByName(name)
		return f.canRead(serviceObject(svc))
	})
	for i, w := range v.GetRestrictedBy() {
		if !f.canRead(writerObject(w)) {
			v.RestrictedBy[i] = &clusterpb.RestrictedWriter{Service: hidden, AdminOnly: w.GetAdminOnly()}
		}
	}
	v.BackupTest = f.backupTestStatus(v.GetBackupTest())
	for _, h := range v.GetHolders() {
		if f.scoped() && h.GetVolume().GetContainerGroup() != "" { // it can be the name of another volume
			h.Volume = proto.CloneOf(h.GetVolume())
			h.Volume.ContainerGroup = ""
		}
	}
	return volumeObject(v.GetVolume().GetSpec())
}

func (f filter) nodeView(v *controlpb.NodeView) {
	if f.scoped() {
		v.Node = proto.CloneOf(v.GetNode())
		v.Node.Images, v.Node.Volumes, v.Node.Endpoints, v.Node.WrittenBinds = nil, nil, nil, nil
	}
}

// anonymizeStandalone removes the details of standalone containers. The items remain, so that totals are correct.
func anonymizeStandalone(items []*systempb.Item) {
	for _, i := range items {
		if kind := i.GetKind(); (kind == systempb.Kind_KIND_CONTAINER || kind == systempb.Kind_KIND_LOG) && id.IsStandalone(i.GetId()) {
			i.Names, i.CreatedAt = nil, nil
		}
	}
}

// spareRestricted keeps a prune from selecting the volumes that the user may not remove.
func (s *Scope) spareRestricted(items []*systempb.Item) {
	for _, i := range items {
		if i.GetKind() == systempb.Kind_KIND_VOLUME && i.GetUnused() {
			i.Unused = s.checkOwnership("the removal of", i.GetId()) == nil
		}
	}
}

func keep[T any](list *[]T, wanted func(T) bool) {
	*list = slices.DeleteFunc(*list, func(item T) bool { return !wanted(item) })
}
