package access

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/call"
	callpb "github.com/muster/muster/proto/call/v1"
)

// optional lists the string, enum and message fields that may be omitted. A key applies to every request type, unless
// the key includes the name of a request. Each value describes what omitting the field means.
var optional = map[string]string{
	"advertise_addr":                        "the one address that the machine has",
	"availability":                          "active",
	"data_path_addr":                        "the address that is advertised",
	"docker_form":                           "the stored one, if any",
	"listen_addr":                           "the address that is advertised",
	"page_token":                            "the first page",
	"protocol":                              "TCP",
	"registry_auth":                         "no login",
	"resolve":                               "what has changed",
	"on_drift":                              "refuse",
	"AddCredentialRequest.description":      "none",
	"AddCredentialRequest.ttl":              "30 days",
	"CreateJoinTokenRequest.labels":         "none",
	"CreateJoinTokenRequest.ttl":            "24 hours",
	"CheckAccessRequest.name":               "any object",
	"CheckAccessRequest.user":               "the caller",
	"LoginCIRequest.user":                   "the only user who trusts the job",
	"CreateSilenceRequest.duration":         "no end",
	"CreateUserRequest.grants":              "no role",
	"UpdateUserRequest.add_grants":          "none",
	"UpdateUserRequest.remove_grants":       "none",
	"ApplyRequest.source":                   "the revision has no source",
	"ApplyRequest.inputs":                   "the revision records none",
	"ApplyVolumeRetentionRequest.name":      "the volumes with the cluster's retention",
	"ApplyRequest.builds":                   "no services share a build",
	"ApplyRequest.on_running_job":           "a deploy that would interrupt a job is rejected",
	"HoldImagesRequest.stack":               "the images are built for no stack",
	"ApplyRequest.keep_content":             "each secret has its declared content",
	"ApplyRequest.based_on":                 "whatever is there",
	"RestartStackRequest.services":          "all but jobs",
	"BackupVolumeRequest.node":              "the one that has the volume",
	"ChooseVolumeCopyRequest.node":          "no copy: the request has empty set",
	"ApplyRequest.external_volumes":         "only those that services mount as external",
	"CreateFileRequest.content":             "the secret has a driver",
	"ReviewTokenRequest.audiences":          "the Kubernetes API",
	"ReviewTokenRequest.token":              "an invalid token",
	"FetchFileRequest.task_id":              "the cluster keeps the content",
	"CreateVolumeRequest.policy":            "no restrictions",
	"FetchVolumeRequest.base_version":       "all blocks are sent",
	"MoveVolumesRequest.max_downtime":       "10 minutes",
	"UpdateVolumeRequest.add_labels":        "none",
	"UpdateVolumeRequest.remove_labels":     "none",
	"UpdateVolumeRequest.scope":             "unchanged",
	"RestoreLocalStandbyRequest.targets":    "the original names",
	"CheckWaysRequest.node_ids":             "no tunnel, but what this node forwards",
	"ConnectTaskRequest.addresses":          "free ones",
	"ConnectTaskRequest.aliases":            "no further name",
	"platforms":                             "those that the cluster finds",
	"UpdateServiceRequest.login_from":       "the login stays with its image",
	"UpdateFileRequest.content":             "only labels change",
	"UpdateFileRequest.labels":              "none",
	"ListTasksRequest.desired":              "any state",
	"ListTasksRequest.service_labels":       "any labels",
	"ListServicesRequest.id_prefixes":       "any id",
	"ListServicesRequest.name_prefixes":     "any name",
	"ListServicesRequest.labels":            "any labels",
	"ExamineRequest.container_id":           "no last lines",
	"ExamineRequest.log_until":              "the last lines",
	"FindHostPathsRequest.stack":            "no revision counts as a user of a path",
	"UpdateServiceRequest.added_files":      "no removed secret or config is replaced",
	"ExamineRequest.peer_id":                "the node diagnoses itself",
	"ExamineRequest.published":              "no check for port conflicts",
	"ExplainServiceRequest.node":            "every node",
	"FindImageUsersRequest.digest":          "the content stays under another name",
	"InitClusterRequest.spec":               "the defaults",
	"InitClusterRequest.default_addr_pools": "10.128.0.0/9, and a prefix of IPv6 that is the cluster's own",
	"IssueNodeCertificateRequest.token":     "the caller's certificate is renewed",
	"ListStatsRequest.step":                 "every sample",
	"ListStatsRequest.window":               "the last two samples",
	"MoveNodeRequest.remote_addr":           "a manager that the node knows",
	"ListItemsRequest.kinds":                "every kind",
	"ListItemsRequest.node_id":              "every node",
	"ReadAuditRequest.cursor":               "the first page",
	"ReadAuditRequest.filters":              "all records",
	"ReadAuditRequest.since":                "no earliest time",
	"ReadAuditRequest.until":                "no latest time",
	"ReportEventsRequest.notes":             "only a count of dropped ones",
	"ResolveTargetsRequest.command":         "errors name no command",
	"ResolveTargetsRequest.names":           "an empty response",
	"GetTimelineRequest.name":               "the cluster",
	"GetTimelineRequest.type":               "the first type that has the name",
	"GetTimelineRequest.since":              "a week",
	"GetTimelineRequest.until":              "no end",
	"WatchEventsRequest.after":              "no position to resume at",
	"WatchEventsRequest.filters":            "all events",
	"WatchEventsRequest.since":              "no earliest time",
	"WatchEventsRequest.until":              "no end",
	"RotateRootCARequest.ca_cert":           "a root is generated",
	"RotateRootCARequest.ca_key":            "the root is generated, or an external CA signs with it",
	"RotateRootCARequest.spec":              "the settings stay",
	"IssueNodeCertificateRequest.former":    "a node that joins is a new one",
	"TransferLeadershipRequest.from":        "whoever leads",
	"TransferLeadershipRequest.to":          "any other manager",
	"RunServiceRequest.args":                "the job's own",
	"CreateVolumeBackupRequest.backup_name": "a backup that expires",
	"BackUpVolumesRequest.name":             "backups that expire",
	"ListVolumeBackupFilesRequest.path":     "the volume's root",
	"ReadVolumeBackupFileRequest.path":      "the volume's root",
	"ListBackupFilesRequest.path":           "the volume's root",
	"ReadBackupFileRequest.path":            "the volume's root",
	"ListVolumeBackupsRequest.name":         "the last backup of each volume",
	"RemoveVolumeBackupsRequest.ids":        "the request has former set",
	"SetBackupScheduleRequest.spec":         "the schedule is removed",
	"StartRestoreRequest.backup":            "the newest",
	"StartRestoreRequest.new_name":          "the volume itself",
	"StartRestoreRequest.node":              "the volume's node, or a suitable one",
	"StartRestoreRequest.targets":           "the volumes themselves",
	"StartRestoreRequest.target_stack":      "a copy belongs to no stack",
	"StartRestoreRequest.before":            "any time",
	"StartRestoreRequest.foreign":           "this cluster's backups",
	"RestoreStackRequest.foreign":           "this cluster's backups",
	"ListRepositoryRequest.definition_of":   "no backup has its definition",
	"SetAutoscaleRequest.policy":            "autoscaling is switched off",

	"GetRouteStatsRequest.window":   "5 minutes",
	"MeasureRoutesRequest.window":   "5 minutes",
	"ReadRouteLogsRequest.since":    "no earliest time",
	"ReadRouteLogsRequest.cursors":  "the first page",
	"ReadAccessLogRequest.since":    "no earliest time",
	"ReadAccessLogRequest.until":    "no latest time",
	"ReadRouteLogsRequest.until":    "no latest time",
	"GetHistoryRequest.since":       "an hour before until",
	"GetHistoryRequest.until":       "now",
	"GetHistoryRequest.step":        "at most 720 steps",
	"GetHistoryRequest.selector":    "all subjects",
	"ReadSamplesRequest.selector":   "all subjects",
	"ReadAccessLogRequest.services": "all entries",
	"ReadAccessLogRequest.cursor":   "the first page",

	"BackUpImagesRequest.images":        "nothing to store",
	"BackUpVolumesRequest.max_pause":    "the node's default",
	"BackUpVolumesRequest.volumes":      "nothing to store",
	"PruneRepositoryRequest.backup_ids": "only incomplete backups",
	"RestoreImagesRequest.images":       "nothing to restore",
	"RestoreVolumesRequest.restore_id":  "the node rejects the request",
	"RestoreVolumesRequest.volumes":     "the node rejects the request",
	"TestBackupRequest.command":         "the service must become ready",
	"TrimBackupStagingRequest.keep":     "no volume",

	"BackupVolumeRequest.from_snapshot":     "the volume itself",
	"ExportVolumeRequest.from_snapshot":     "the volume itself",
	"ExportVolumeRequest.max_pause":         "the volume's limit",
	"CreateVolumeSnapshotRequest.max_pause": "the volumes' limit",
	"CreateVolumeSnapshotRequest.node":      "the one that has the volumes",
	"CreateVolumeSnapshotRequest.snapshot":  "a generated name",
	"ListVolumeSnapshotsRequest.name":       "every volume",
	"ListVolumeSnapshotsRequest.node":       "every node",
	"RemoveVolumeSnapshotRequest.node":      "the one that has the volumes",
	"RestoreVolumeSnapshotRequest.node":     "the one that has the volumes",
	"RestoreVolumeSnapshotRequest.targets":  "the volumes themselves",

	"StopTaskRequest.grace":                     "the grace periods of the task's spec",
	"WriteDocumentsRequest.stop_grace":          "the grace periods of the tasks' specs",
	"WriteDocumentsRequest.task_metadata":       "no pod is edited",
	"WriteDocumentsRequest.endpoint_addresses":  "no hand-written endpoint changes",
	"GetImageRequest.platform":                  "the node's",
	"PullImageRequest.platform":                 "the node's",
	"PushImageRequest.platform":                 "all that the node has",
	"ListAttestationsRequest.platform":          "the node's",
	"ListAttestationsRequest.predicate_types":   "every type",
	"WatchNodeEventsRequest.since":              "no past events",
	"WatchNodeEventsRequest.until":              "no end",
	"CreateContainerRequest.name":               "a generated one",
	"StopContainerRequest.options":              "the container's stop signal and grace period",
	"RestartContainerRequest.options":           "the container's stop signal and grace period",
	"AwaitContainerRequest.condition":           "the container is not running",
	"UpdateContainerRequest.base_docker_config": "no check for a concurrent update",
	"CommitContainerRequest.name":               "an untagged image",
	"CommitContainerRequest.author":             "none",
	"CommitContainerRequest.comment":            "none",
	"CommitContainerRequest.config":             "the container's settings",
	"CommitContainerRequest.changes":            "none",
	"CreateBridgeRequest.id":                    "a generated one",
	"ResolveUserRequest.user":                   "root",
	"LeaseNamespaceRequest.network":             "the default bridge",
	"PruneBuildCacheRequest.filters":            "any record",
	"PruneBuildCacheRequest.unused_for":         "any age",
	"CheckBuildImageRequest.name":               "an untagged image",
	"UseBuilderRequest.names":                   "no named image",
	"AddBuiltImageRequest.names":                "an untagged image",

	"AuthorizeRequest.stack":          "all namespaces",
	"AuthorizeRequest.resource":       "none in the audit record",
	"AuthorizeRequest.action":         "the caller is a user",
	"WriteVolatileRequest.document":   "rejected like a document of another resource",
	"AuthorizeRequest.name":           "a list",
	"WriteDocumentsRequest.revisions": "no service has revisions",
	"WriteDocumentsRequest.stack":     "documents without a namespace",
	"WriteDocumentsRequest.put":       "none",
	"WriteDocumentsRequest.delete":    "none",
	"WriteDocumentsRequest.objects":   "none",
	"WriteDocumentsRequest.balancers": "none",
	"WriteDocumentsRequest.remove":    "none",
	"WriteDocumentsRequest.no_roll":   "none",
	"WriteDocumentsRequest.paused":    "none",
}

// forEachRequest calls f with the name and an empty request of each method that takes a single request.
func forEachRequest(t *testing.T, f func(method string, rule call.Rule, empty protoreflect.Message)) {
	t.Helper()
	scenario.ForEachMethod(func(name string, rule call.Rule) {
		service, method, _ := strings.Cut(strings.TrimPrefix(name, "/"), "/")
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service + "." + method))
		if err != nil {
			t.Fatal(err)
		}
		descriptor := d.(protoreflect.MethodDescriptor)
		if descriptor.IsStreamingClient() {
			return
		}
		kind, err := protoregistry.GlobalTypes.FindMessageByName(descriptor.Input().FullName())
		if err != nil {
			t.Fatal(err)
		}
		f(name, rule, kind.New())
	})
}

func isRequired(fd protoreflect.FieldDescriptor) bool {
	required, _ := proto.GetExtension(fd.Options(), callpb.E_Required).(bool)
	return required
}

// TestEveryRequestFieldIsRequiredOrOptional checks that each request field is explicitly required or
// optional. Numbers and booleans are exempt because their zero value is meaningful.
func TestEveryRequestFieldIsRequiredOrOptional(t *testing.T) {
	unused := maps.Clone(optional)
	forEachRequest(t, func(_ string, _ call.Rule, empty protoreflect.Message) {
		for i := range empty.Descriptor().Fields().Len() {
			fd := empty.Descriptor().Fields().Get(i)
			switch fd.Kind() {
			case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.EnumKind, protoreflect.MessageKind:
			default:
				continue
			}
			if isRequired(fd) {
				continue
			}
			name := string(fd.Name())
			if _, everywhere := optional[name]; !everywhere {
				name = string(empty.Descriptor().Name()) + "." + name
			}
			delete(unused, name)
			if _, may := optional[name]; !may {
				t.Errorf("%s: mark it as required in its proto file, or document in 'optional' what an unset value means", fd.FullName())
			}
		}
	})
	for name := range unused {
		t.Errorf("%s: no request has this field; remove it from 'optional'", name)
	}
}

// withRequiredFields returns a request with all required fields set.
func withRequiredFields(empty protoreflect.Message) protoreflect.Message {
	m := empty.New()
	for i := range m.Descriptor().Fields().Len() {
		if fd := m.Descriptor().Fields().Get(i); isRequired(fd) {
			set(m, fd, "nobody")
		}
	}
	return m
}

// set sets a field, or appends one element to a list. String and bytes fields are set to the given text.
func set(m protoreflect.Message, fd protoreflect.FieldDescriptor, text string) {
	var v protoreflect.Value
	switch fd.Kind() {
	case protoreflect.StringKind:
		v = protoreflect.ValueOfString(text)
	case protoreflect.BytesKind:
		v = protoreflect.ValueOfBytes([]byte(text))
	case protoreflect.Uint64Kind:
		v = protoreflect.ValueOfUint64(1)
	case protoreflect.MessageKind:
		m.Mutable(fd) // present but empty
		return
	default:
		v = protoreflect.ValueOfEnum(1)
	}
	if fd.IsList() {
		m.Mutable(fd).List().Append(v)
		return
	}
	m.Set(fd, v)
}

// invalidRequests returns invalid requests, keyed by part of the expected error message.
func invalidRequests(empty protoreflect.Message) map[string]protoreflect.Message {
	bad := make(map[string]protoreflect.Message)
	for i := range empty.Descriptor().Fields().Len() {
		fd := empty.Descriptor().Fields().Get(i)
		if !isRequired(fd) {
			continue
		}
		m, reason := withRequiredFields(empty), strings.ReplaceAll(string(fd.Name()), "_", " ")+" is required"
		m.Clear(fd)
		if fd.IsList() {
			set(m, fd, "")
			reason = strings.ReplaceAll(string(fd.Name()), "_", " ") + " is empty"
		}
		bad[reason] = m
	}
	within(empty.Descriptor(), nil, func(path []protoreflect.FieldDescriptor, fd protoreflect.FieldDescriptor) {
		m := withRequiredFields(empty)
		in := createPath(m, path)
		if fd == nil {
			in.SetUnknown(protoreflect.RawFields{0xf8, 0xff, 0x01, 0x01}) // field 4095 is 1
			bad[string(in.Descriptor().Name())+" has 4 bytes of fields"] = m
			return
		}
		if v := protoreflect.ValueOfEnum(99); fd.IsList() {
			in.Mutable(fd).List().Append(v)
		} else {
			in.Set(fd, v)
		}
		bad[strings.ReplaceAll(string(fd.Name()), "_", " ")+" 99"] = m
	})
	return bad
}

// within calls f once for each nested message of d, with the path to that message, and once more for each
// enum field of the message. It follows recursive paths only to a fixed depth.
func within(d protoreflect.MessageDescriptor, path []protoreflect.FieldDescriptor, f func(path []protoreflect.FieldDescriptor, word protoreflect.FieldDescriptor)) {
	f(path, nil)
	for i := range d.Fields().Len() {
		fd := d.Fields().Get(i)
		switch {
		case fd.IsMap() || len(path) > 6 || strings.HasPrefix(string(fd.FullName()), "google."):
		case fd.Kind() == protoreflect.EnumKind:
			f(path, fd)
		case fd.Kind() == protoreflect.MessageKind:
			within(fd.Message(), append(slices.Clone(path), fd), f)
		}
	}
}

// createPath creates the messages along path and returns the last one.
func createPath(m protoreflect.Message, path []protoreflect.FieldDescriptor) protoreflect.Message {
	for _, fd := range path {
		if fd.IsList() {
			m = m.Mutable(fd).List().AppendMutable().Message()
		} else {
			m = m.Mutable(fd).Message()
		}
	}
	return m
}

// TestMalformedRequestsAreRejected checks that every method rejects malformed requests from any caller.
// The error names the missing or unknown field, and the request has no effect.
func TestMalformedRequestsAreRejected(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 1)
		c.Eventually("a task", func() bool { return len(c.Serving("web")) == 1 })
		w1, m1 := c.Nodes["w1"], c.Nodes["m1"]
		before := c.State()
		calls := 0
		forEachRequest(t, func(method string, rule call.Rule, empty protoreflect.Message) {
			conn := c.On(m1)
			if rule.Callers&call.Local == 0 {
				by, to := w1, m1
				if rule.Callers&call.Worker == 0 {
					by, to = m1, m1
				}
				own, err := by.Credentials()
				if err != nil {
					t.Fatal(err)
				}
				if rule.Callers == call.Anonymous {
					own = nil
				}
				dialed, err := by.Connect(to, own)
				if err != nil {
					t.Fatal(err)
				}
				defer dialed.Close()
				conn = dialed
			}
			for reason, request := range invalidRequests(empty) {
				calls++
				if err := scenario.CallMethod(ctx, conn, method, request.Interface()); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), reason) {
					t.Errorf("%s: %v, want invalid argument with %q", method, err, reason)
				}
			}
		})
		if calls < 100 {
			t.Errorf("only %d requests were checked, want at least 100", calls)
		}
		after := c.State()
		if !proto.Equal(before.Cluster(), after.Cluster()) {
			t.Errorf("the cluster changed to %v", after.Cluster())
		}
		for n := range before.Nodes() {
			if is, _ := after.Node(n.GetId()); !proto.Equal(n.GetSpec(), is.GetSpec()) {
				t.Errorf("node %s changed to %v", n.GetId(), is.GetSpec())
			}
		}
	})
}
