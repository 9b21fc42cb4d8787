package auditlog

import (
	"cmp"
	"context"
	"path"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/internal/repeat"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/audit"
	auditpb "github.com/muster/muster/proto/audit/v1"
	"github.com/muster/muster/proto/call"
	callpb "github.com/muster/muster/proto/call/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/id"
	memberpb "github.com/muster/muster/proto/member/v1"
	"github.com/muster/muster/proto/pod"
)

// Cluster is a recorder's interface to the node's cluster, if there is one. No method blocks.
type Cluster interface {
	// Task returns a task, or nil if it is unknown on this node.
	Task(taskID string) *clusterpb.Task
	// Report queues a node event for the leader.
	Report(*eventspb.Note)
}

// Recorder records the calls that arrive at a node's listeners.
type Recorder struct {
	Log *Log
	// FormerOwner returns the name of the user who had a revoked credential, or "". It may be nil.
	FormerOwner func(credentialID string) string

	cluster Cluster
	limits  map[string]*limit // by series
	retries repeat.Filter
}

var _ mtls.Auditor = (*Recorder)(nil)

// NewRecorder returns a recorder that writes nothing until it is started.
func NewRecorder(log *Log, cluster Cluster) *Recorder {
	return &Recorder{Log: log, cluster: cluster, limits: map[string]*limit{
		rejectionsSeries:      {each: 120, callers: 1000},
		workers:               {each: 10, callers: 10_000},
		unauthenticatedSeries: {each: 10, callers: 100},
	}}
}

// Start writes the log in the background until stop is called. stop waits at most 2 s for the disk.
func (r *Recorder) Start(ctx context.Context) (stop func()) {
	counting, stopCounting := context.WithCancel(context.WithoutCancel(ctx))
	writing, stopWriting := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer stopWriting()
		r.count(counting)
	}()
	go func() {
		defer close(done)
		r.Log.run(writing)
	}()
	return func() {
		stopCounting()
		<-done
	}
}

// count writes gap records for rate-limited calls after each period and on shutdown.
func (r *Recorder) count(ctx context.Context) {
	for ctx.Err() == nil {
		wait.Sleep(ctx, limitPeriod)
		for name, l := range r.limits {
			for _, gap := range l.reset(r.Log) {
				r.Log.add(name, gap)
			}
		}
	}
}

// Unary implements [mtls.Auditor].
func (r *Recorder) Unary(ctx context.Context, method string, request any, serve func() error) error {
	err := serve()
	if !call.IsForwarded(ctx) {
		m, _ := request.(proto.Message)
		r.record(ctx, outcome{method: method, request: func() proto.Message { return m }, err: err})
	}
	return err
}

// Refuse is an [audit.Refuser].
func (r *Recorder) Refuse(ctx context.Context, principal call.Principal, server, reason string) {
	r.record(call.NewContext(ctx, principal), outcome{
		method: server, request: func() proto.Message { return nil }, err: errdefs.ErrPermissionDenied.WithMessage(reason),
	})
}

// outcome is the current state or result of a call.
type outcome struct {
	method string
	// request decodes the first message, if there was one. It is not called for rate-limited calls.
	request func() proto.Message
	err     error
	// stream is the ID shared by the start record and the end record of a stream. It is empty unless a stream has
	// started.
	stream   string
	running  bool
	exitCode *int32
}

// record adds a record for a call if the call must be audited.
func (r *Recorder) record(ctx context.Context, o outcome) {
	rule, _ := call.Lookup(o.method)
	err := rpcerror.FromWire(o.err)
	result := audit.ResultOf(err)
	intent, _ := call.Intent(ctx, rule)
	if !rule.Audited && result != audit.Denied || rule.Probe && intent == "" && isUserWithoutRole(ctx, err) {
		return
	}
	if o.running {
		result = audit.Started
	}
	p, attribution := call.From(ctx), audit.Attribute(ctx, o.method)
	name, key := seriesOf(p, result, o.stream != ""), caller{user: attribution.GetUser()}
	if attribution.GetUser() == audit.Anonymous {
		key.source = attribution.GetSource()
	}
	// Deduplicate retries: clients repeat a write while there is no leader, and a leaving node polls Drain.
	repeated := errdefs.IsUnavailable(err) && o.stream == "" && (name == rejectionsSeries || name == calls) && attribution.GetRequestId() != ""
	if repeated || err == nil && o.method == memberpb.MemberService_Drain_FullMethodName {
		if _, due := r.retries.Pass(attribution.GetUser() + " " + o.method + " " + result + " " + attribution.GetRequestId()); !due {
			return
		}
	}
	if l := r.limits[name]; l != nil && !l.allow(key) {
		return
	}
	rec := r.newRecord(attribution, o, result, err)
	// If a lookup was denied, record the method that the client intended to call next. Do not do this for a stream,
	// such as logs, because the stream is itself the intended action.
	if intent != "" && result == audit.Denied && !rule.Stream {
		rec.Call.Method = path.Base(intent)
	}
	r.Log.add(name, rec)
	// Each report causes a write on the managers. So do not report calls by unauthenticated clients or workers, or the
	// managers' internal calls. Of the failed calls, report only denials. Other failures, such as a user's typo, are
	// not reported.
	byHand := p.Kind == call.Local || p.Kind == call.Person || rule.Permission != "" && result != audit.Denied
	if byHand && (name == calls || name == rejectionsSeries && result == audit.Denied) {
		r.cluster.Report(audit.ToNote(rec))
	}
}

// newRecord returns the record of a call that has passed the rate limit.
func (r *Recorder) newRecord(attribution *callpb.Attribution, o outcome, result string, err error) *auditpb.Record {
	attribution.RequestId = cmp.Or(attribution.GetRequestId(), o.stream)
	// Name the former owner of a revoked credential. The caller still counts as anonymous for the choice of series and
	// for the rate limit.
	if attribution.GetUser() == audit.Anonymous && attribution.GetCredential() != "" && r.FormerOwner != nil {
		attribution.User = cmp.Or(r.FormerOwner(attribution.GetCredential()), audit.Anonymous)
	}
	rec := &auditpb.Record{Time: timestamppb.Now(), Id: id.New(), Call: attribution, Node: r.Log.node, Result: result, ExitCode: o.exitCode}
	request := o.request()
	if request != nil {
		rec.Request = audit.Request(request)
	}
	if err != nil {
		rec.Error = audit.Reason(err, request)
	}
	if t := r.cluster.Task(pod.TaskID(cmp.Or(rec.GetRequest()["container_id"], rec.GetRequest()["task_id"]))); t != nil {
		rec.Objects = []*auditpb.Object{{Type: event.Task, Id: t.GetId(), Name: pod.ShortName(t)}}
	}
	audit.Bound(rec)
	return rec
}

// isUserWithoutRole reports whether a call was denied although its caller is a user with a valid credential.
func isUserWithoutRole(ctx context.Context, err error) bool {
	p := call.From(ctx)
	return p.Kind == call.Person && p.User != "" && errdefs.IsPermissionDenied(err)
}

// seriesOf returns the series for a call's record.
func seriesOf(p call.Principal, result string, started bool) string {
	switch known := isKnown(p); {
	case !known && result != audit.OK:
		return unauthenticatedSeries
	case !known, p.Kind == call.Worker:
		// An unauthenticated call can succeed only if a node joins with a token, so treat the caller as a worker.
		return workers
	case result == audit.OK, started:
		return calls
	case result == audit.Unknown && p.Kind != call.Manager:
		// Do not use the refusals series, which is rate-limited. Otherwise a caller could hide a call: it could use up
		// its rate limit, make the call, and disconnect before the result is known.
		return calls
	}
	return rejectionsSeries
}

// isKnown reports whether a caller has authenticated as root, a node or a user.
func isKnown(p call.Principal) bool { return p.Kind&(call.Local|call.AnyNode) != 0 || p.User != "" }
