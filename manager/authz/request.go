package authz

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/id"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Request checks a permission for the objects that a request references. An unknown request type
// requires the permission for all objects.
func (s *Scope) Request(p access.Permission, request proto.Message) error {
	if !p.PerObject() || p == access.ReadImage || p == access.WriteImage { // the handlers of images call CheckImage
		return nil
	}
	if err := s.kubeRequest(p, request); !errors.Is(err, errUnknownRequest) {
		return err
	}
	for _, check := range []func(access.Permission, proto.Message) error{s.serviceRequest, s.containerRequest, s.snapshotRequest, s.backupRequest, s.objectRequest} {
		if err := check(p, request); !errors.Is(err, errUnknownRequest) {
			return err
		}
	}
	if request != nil && access.AllowsAll(s.user, p) {
		return nil
	}
	return errUnknownRequest
}

var errUnknownRequest = fmt.Errorf("this call is not available to a role with a scope: %w", errdefs.ErrPermissionDenied)

func (s *Scope) serviceRequest(p access.Permission, request proto.Message) error {
	switch r := request.(type) {
	case *controlpb.ListServicesRequest, *controlpb.ListTasksRequest, *controlpb.ListRoutesRequest, *routestatspb.GetRouteStatsRequest:
		return nil // the response is filtered
	case *routestatspb.ReadRouteLogsRequest:
		return nil // the handler calls ReadableRoutes
	case *controlpb.CreateServiceRequest:
		if source := oneoff.Source(r.GetSpec()); source != "" {
			if err := s.service(access.ExecService, source); err != nil {
				return err
			}
		}
		// If the service exists, check the permission for it, because a retried request would return that service.
		if svc, ok := s.st.ServiceByName(r.GetSpec().GetName()); ok {
			return s.check(p, serviceObject(svc))
		}
		return access.CheckNew(s.user, p, serviceObject(&clusterpb.Service{Spec: r.GetSpec()}))
	case *controlpb.SubscribeLogsRequest:
		if err := cmp.Or(id.Few("services", r.GetServiceIds()), id.Few("tasks", r.GetTaskIds())); err != nil {
			return err
		}
		return errors.Join(
			checkEach(r.GetServiceIds(), func(ref string) error { return s.service(p, ref) }),
			checkEach(r.GetTaskIds(), func(ref string) error { return s.container(p, ref) }),
		)
	case *controlpb.RetryCertificateRequest:
		return s.checkHostOwner(p, r.GetHost())
	case *whypb.WhyRequest:
		switch r.GetKind() {
		case whypb.Kind_KIND_SERVICE:
			return s.service(p, r.GetName())
		case whypb.Kind_KIND_TASK:
			return s.task(p, r.GetName())
		default:
			return access.Check(s.user, access.ReadSystem)
		}
	case interface{ GetService() string }:
		return s.service(p, r.GetService())
	case interface{ GetTask() string }:
		return s.task(p, r.GetTask())
	}
	return errUnknownRequest
}

func (s *Scope) containerRequest(p access.Permission, request proto.Message) error {
	// Debug containers are admin-only, because they can trace processes and the caller chooses their
	// image.
	const debug = "a debug container"
	switch r := request.(type) {
	case *containerspb.ListContainersRequest, *containerspb.LocateContainerRequest, *statspb.ListStatsRequest, *samplespb.GetHistoryRequest:
		return nil // the response is filtered
	case *insidepb.ResizeSessionRequest, *insidepb.SignalSessionRequest:
		return nil // the node accepts these requests only from the session's owner
	case *insidepb.FindContainerRequest:
		name, _, _ := strings.Cut(r.GetTarget(), ":")
		return checkEach(lookup.Tasks(s.st, name), func(t *clusterpb.Task) error {
			if r.GetCheckExec() && !lifecycle.Ended(t.GetStatus().GetState()) {
				return s.container(access.ExecService, t.GetId())
			}
			return s.check(p, taskObject(s.st, t))
		})
	case *insidepb.FindImageRequest:
		return access.CheckAdmin(s.user, debug)
	case *insidepb.OpenSessionRequest:
		switch {
		case r.GetStart().GetDebug() != nil:
			return access.CheckAdmin(s.user, debug)
		case r.GetStart().GetExec().GetCommand().GetPrivileged():
			return access.CheckAdmin(s.user, "a privileged command")
		}
		return s.container(p, r.GetStart().GetContainerId())
	case *insidepb.PauseTaskRequest:
		return cmp.Or(s.container(p, r.GetTaskId()), s.checkTaskInterference("freezing a task", pod.TaskID(r.GetTaskId())))
	case *insidepb.KillContainerRequest:
		return cmp.Or(s.container(p, r.GetContainerId()), s.checkTaskInterference("a signal to a task", pod.TaskID(r.GetContainerId())))
	case interface{ GetContainerId() string }:
		return s.container(p, r.GetContainerId())
	}
	return errUnknownRequest
}

type fileRequest interface {
	GetKind() clusterpb.FileKind
	GetFile() string
}

func (s *Scope) objectRequest(p access.Permission, request proto.Message) error {
	switch r := request.(type) {
	case *controlpb.ListStacksRequest, *controlpb.ListFilesRequest, *controlpb.ListNetworksRequest, *controlpb.ListVolumesRequest, *controlpb.ListRestoresRequest:
		return nil // the response is filtered
	case *controlpb.CreateFileRequest, *controlpb.CreateNetworkRequest, *controlpb.CreateVolumeRequest:
		return nil // the change and the response are checked
	case *whypb.CreateSilenceRequest, *whypb.RemoveSilenceRequest:
		return nil // the change is checked
	// Check the declared volumes too. The deploy plan compares them with existing volumes, which may belong to another
	// team.
	case *controlpb.ApplyRequest:
		return cmp.Or(s.check(p, access.Stack(r.GetStack())), checkEach(r.GetObjects().GetVolumes(), func(v *clusterpb.DeclaredVolume) error {
			return ifExists(s.volume(p, v.GetSpec().GetName()))
		}))
	case *controlpb.StartRestoreRequest:
		return s.restoreRequest(p, r)
	case *controlpb.RestoreStackRequest:
		return s.restoreStackRequest(p, r)
	case *controlpb.StartFailoverRequest:
		return checkEach(r.GetNames(), func(name string) error { return s.volume(p, name) })
	case *controlpb.MoveVolumesRequest:
		return checkEach(r.GetNames(), func(name string) error {
			if err := s.volume(p, name); err != nil || !r.GetDiscardSnapshots() {
				return err
			}
			return s.checkOwnership("discarding the snapshots of", name)
		})
	case *controlpb.RestoreVolumeRequest:
		return s.restoredVolume(&clusterpb.VolumeSpec{Name: r.GetName()})
	case interface{ GetStack() string }:
		return s.check(p, access.Stack(r.GetStack()))
	case interface{ GetNetwork() string }:
		return s.network(p, r.GetNetwork())
	case fileRequest:
		return s.file(p, r.GetKind(), r.GetFile())
	case interface{ GetName() string }:
		if slices.Contains(p.Kinds(), event.Volume) {
			return s.volume(p, r.GetName())
		}
	}
	return errUnknownRequest
}
