package audit

import (
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	auditpb "github.com/muster/muster/proto/audit/v1"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/fields"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// shownFields are the string fields that a record may contain: names and locations. All other string fields are
// redacted, because users put passwords into arguments, labels, options and URLs.
var shownFields = strings.Fields( //nolint:gochecknoglobals // a constant
	`addr addresses advertise_addr affinities aliases allow apparmor cap_add cap_drop client_id constraints container_id
	credential_id data_path_addr description digest dir driver file from group groups groups_claim host_ip hostname id image
	images issuer listen_addr name name_pattern names network network_id node node_id path pinned reference remote_addr
	remove_labels revoked_ids schedule service services session_id signal source spread stack stop_signal subject subnet subnets subpath
	taints target task task_id time_zone tls_sans to tolerations user username_claim version CreateDashboardLinkRequest.role
	RemoveVolumeBackupsRequest.ids RetryCertificateRequest.host trusted_proxies
	CreateVolumeBackupRequest.backup_name StartRestoreRequest.backup StartRestoreRequest.new_name
	ListVolumeBackupFilesRequest.backup ReadVolumeBackupFileRequest.backup
	StartRestoreRequest.targets StartRestoreRequest.target_stack RestoreStackRequest.backup
	snapshot from_snapshot CreateVolumeSnapshotRequest.volumes RemoveVolumeSnapshotRequest.volumes
	RestoreVolumeSnapshotRequest.volumes RestoreVolumeSnapshotRequest.targets
	Trust.claims Credential.trust CIJob.repository CIJob.commit CIJob.run
	Silence.code Silence.container Silence.reason CreateSilenceRequest.code
	JoinToken.labels CreateJoinTokenRequest.labels UseBuilderRequest.operation CheckAccessRequest.verb CheckAccessRequest.kind
	Grant.labels NodeSpec.labels AuthorizeRequest.resource Document.resource Action.verb Action.resource Action.namespace`)

// storedFields are shown in stored objects but not in requests. Validation keeps private keys out of stored
// objects, but a rejected request may have a private key in one of these fields.
var storedFields = []protoreflect.FullName{ //nolint:gochecknoglobals // a constant
	"cluster.v1.BackupSpec.destination", "cluster.v1.BackupSpec.recipients", "cluster.v1.BackupSpec.s3_endpoint",
}

// maxRequestWithLists is the request size, in bytes, above which lists and maps are omitted. Iterating over a
// million elements would take seconds. Any caller could cause that work, because denied requests are recorded too.
const maxRequestWithLists = 256 << 10

// executablePattern matches the name of an executable, but not a full command line or a variable.
var executablePattern = lazyregexp.New(`^[\w./+-]+$`)

// Shown reports whether a record may contain the value of a field.
func Shown(f protoreflect.FieldDescriptor) bool {
	name := string(f.Name())
	return !credential.IsSecret(f) && f.Kind() != protoreflect.BytesKind &&
		(slices.Contains(shownFields, name) || slices.Contains(shownFields, string(f.Parent().Name())+"."+name))
}

// Changes returns the fields that differ between two stored messages of the same type. If a string field is neither
// [Shown] nor in storedFields, Changes hides its value and reports only whether the field is set.
func Changes(from, to proto.Message) (changes []*auditpb.Change) {
	shown := func(f protoreflect.FieldDescriptor) bool {
		return Shown(f) || slices.Contains(storedFields, f.FullName())
	}
	for _, c := range fields.Masked(from, to, shown) {
		changes = append(changes, &auditpb.Change{Field: c.GetField(), From: c.GetFrom(), To: c.GetTo()})
	}
	return changes
}

// Request returns the fields that are set in a request, keyed by path. It redacts strings that are
// not [Shown]. For a very large request it records the size and omits lists and maps.
func Request(m proto.Message) map[string]string {
	var args []string
	if open, ok := m.(*insidepb.OpenSessionRequest); ok {
		m = open.GetStart()
		args = slices.Concat(open.GetStart().GetExec().GetCommand().GetArgs(), open.GetStart().GetDebug().GetCommand().GetArgs())
	}
	set := make(map[string]string)
	if size := proto.Size(m); size > maxRequestWithLists {
		m, set["request_bytes"] = withoutLists(m.ProtoReflect()).Interface(), strconv.Itoa(size)
	}
	for _, c := range fields.Masked(m.ProtoReflect().Type().Zero().Interface(), m, Shown) {
		set[c.GetField()] = c.GetTo()
	}
	if len(args) > 0 && executablePattern.MatchString(args[0]) {
		set["program"] = args[0]
	}
	return set
}

// withoutLists returns a copy of m without lists and maps, at any depth.
func withoutLists(m protoreflect.Message) protoreflect.Message {
	short := m.New()
	for f, v := range m.Range {
		switch {
		case f.IsList(), f.IsMap():
		case f.Message() != nil:
			short.Set(f, protoreflect.ValueOfMessage(withoutLists(v.Message())))
		default:
			short.Set(f, v)
		}
	}
	return short
}

// Reason returns the part of a call's error that is safe to record. Error messages may quote rejected input, so Reason
// normally returns only the error kind. The message of a denial is kept if it contains no redacted part of the request.
// The request may be nil.
func Reason(err error, request proto.Message) string {
	switch reason := line(err.Error()); {
	case call.IsNoLeader(err):
		return "no leader"
	case ResultOf(err) == Denied && (request == nil || !leaksRedacted(reason, request)):
		return reason
	}
	return errdefs.Resolve(err).Error()
}

// leaksRedacted reports whether message contains part of a redacted string of the request: eight consecutive bytes, or
// all of a shorter string. Strings shorter than four bytes are ignored, because they match by chance too often.
func leaksRedacted(message string, request proto.Message) (found bool) {
	const shortest, run = 4, 8
	parts := make(map[string]bool)
	for i := range message {
		for n := shortest; n <= run && i+n <= len(message); n++ {
			parts[message[i:i+n]] = true
		}
	}
	var lastKey string // a map's key is visited directly before its value
	_ = text.Each(request, func(f protoreflect.FieldDescriptor, key bool, s string) error {
		if key {
			lastKey = s
		}
		if key || Shown(f) || fields.IsStackLabel(f, lastKey) {
			return nil
		}
		if f.Name() == "env" {
			_, s, _ = strings.Cut(s, "=")
		}
		for i, n := 0, min(len(s), run); !found && i+n <= len(s); i++ {
			found = parts[s[i:i+n]]
		}
		return nil
	})
	return found
}
