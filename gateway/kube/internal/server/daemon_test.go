package server

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/format"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// fakeDaemon stores documents and services, and runs no tasks by itself. It parses a credential's ID as a grant, and
// gives the user only that grant.
type fakeDaemon struct {
	mu       sync.Mutex
	index    uint64
	batches  chan *kubepb.FollowDocumentsResponse
	services map[string]*clusterpb.Service
	tasks    map[string]*clusterpb.Task
	// written is the index of the last write of each stack.
	written map[string]uint64
	revoked string
	format  uint32
	volumes map[string]*clusterpb.DeclaredVolume
	// last is the last committed write.
	last *kubepb.WriteDocumentsRequest
	// warnings are returned by each write.
	warnings []*controlpb.Warning
	// beforeWrite runs once, before the next write. Its error fails the write.
	beforeWrite func() error
	// other serves the calls that Invoke does not implement. It runs while mu is held.
	other func(request proto.Message) error
	// documents are the stored documents, by ID.
	documents map[string]*clusterpb.Document
	// routes is the response to ListRoutes.
	routes []*controlpb.RouteView
}

// commit appends a log entry. The caller holds mu, or no request is in progress.
func (d *fakeDaemon) commit(batch *kubepb.FollowDocumentsResponse) {
	d.remember(batch)
	d.index++
	batch.Index, batch.Format = d.index, d.format
	d.batches <- proto.CloneOf(batch)
}

func (d *fakeDaemon) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return &fakeStream{ctx: ctx, batches: d.batches}, nil
}

type fakeStream struct {
	grpc.ClientStream
	ctx     context.Context
	batches chan *kubepb.FollowDocumentsResponse
}

func (*fakeStream) SendMsg(any) error { return nil }
func (*fakeStream) CloseSend() error  { return nil }

func (s *fakeStream) RecvMsg(into any) error {
	select {
	case batch := <-s.batches:
		proto.Merge(into.(proto.Message), batch)
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

func (d *fakeDaemon) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	credential := call.ActingCredential(ctx)
	if credential == "" {
		credential = "admin"
	}
	if credential == podCredential {
		credential = "operator"
	}
	grant, err := access.ParseGrant(credential)
	if err != nil || credential == d.revoked {
		return errdefs.ErrUnauthenticated
	}
	user := &clusterpb.User{Name: "alice", Grants: []*clusterpb.Grant{grant}}
	rule, _ := call.Lookup(method)
	switch r := args.(type) {
	case *accesspb.WhoAmIRequest:
		reply.(*accesspb.WhoAmIResponse).User = user
	case *kubepb.AuthorizeRequest:
		granted := reply.(*kubepb.AuthorizeResponse)
		granted.Index, granted.AllStacks, granted.Stacks = d.index, grant.GetStack() == "", []string{grant.GetStack()}
		if r.GetAction() != nil {
			return d.checkAction(r.GetAction())
		}
		if !r.GetShared() {
			return access.CheckObject(user, access.Permission(rule.Permission), access.Stack(r.GetStack()))
		}
	case *kubepb.WriteDocumentsRequest:
		if err := access.CheckObject(user, access.DeployStack, access.Stack(r.GetStack())); err != nil {
			return err
		}
		for _, s := range r.GetObjects().GetServices() {
			if err := access.CheckAdmin(user, access.TaskPrivilege(s.GetSpec().GetTask())); err != nil {
				return err
			}
		}
		return d.write(r, reply.(*kubepb.WriteDocumentsResponse))
	case *kubepb.WriteVolatileRequest:
		return d.writeVolatile(r, reply.(*kubepb.WriteDocumentsResponse))
	case *controlpb.ListRoutesRequest:
		reply.(*controlpb.ListRoutesResponse).Routes = d.routes
	case *controlpb.StopTaskRequest:
		if err := access.CheckObject(user, access.DeployStack, access.Stack("default")); err != nil {
			return err
		}
		d.tasks[r.GetTask()].Desired = lifecycle.Shutdown
		d.tasks[r.GetTask()].StopGrace = r.GetGrace()
		d.commit(&kubepb.FollowDocumentsResponse{Tasks: []*clusterpb.Task{d.tasks[r.GetTask()]}})
	default:
		return d.other(args.(proto.Message))
	}
	return nil
}

func (d *fakeDaemon) write(r *kubepb.WriteDocumentsRequest, reply *kubepb.WriteDocumentsResponse) error {
	if hook := d.beforeWrite; hook != nil {
		d.beforeWrite = nil
		if err := hook(); err != nil {
			return err
		}
	}
	if d.written[r.GetStack()] > r.GetIndex() {
		return errdefs.ErrConflict
	}
	for _, b := range r.GetBalancers() {
		reply.Balancers = append(reply.Balancers, &clusterpb.Balancer{Spec: b, Virtual: &clusterpb.Attachment{Addresses: []string{"10.1.0.1"}}})
	}
	for _, w := range d.warnings {
		reply.Warnings, reply.WarningDetails = append(reply.Warnings, w.GetText()), append(reply.WarningDetails, w)
	}
	if r.GetDryRun() {
		return nil
	}
	d.last = r
	reply.Index = d.index + 1
	batch := &kubepb.FollowDocumentsResponse{Documents: r.GetPut()}
	id := func(doc *clusterpb.Document) string {
		return r.GetStack() + "/" + path.Join(doc.GetResource(), doc.GetName())
	}
	for _, doc := range r.GetPut() {
		doc.Id, doc.Stack, doc.Version = id(doc), r.GetStack(), reply.GetIndex()
		d.endorse(doc)
	}
	for _, doc := range r.GetDelete() {
		batch.GoneDocuments = append(batch.GoneDocuments, id(doc))
	}
	for _, s := range r.GetObjects().GetServices() {
		name := s.GetSpec().GetName()
		d.services[name] = &clusterpb.Service{Id: name, Spec: s.GetSpec(), Job: d.services[name].GetJob()}
		batch.Services = append(batch.Services, d.services[name])
	}
	for task, metadata := range r.GetTaskMetadata() {
		d.tasks[task].Metadata, metadata.Version = metadata, reply.GetIndex()
		batch.Tasks = append(batch.Tasks, d.tasks[task])
	}
	for _, v := range r.GetObjects().GetVolumes() {
		d.volumes[v.GetSpec().GetName()] = v
	}
	d.written[r.GetStack()] = reply.GetIndex()
	d.commit(batch)
	return nil
}

// start adds a running task to a service.
func (d *fakeDaemon) start(service string, slot uint32) *clusterpb.Task {
	id := strings.Repeat(fmt.Sprint(slot), 25)
	d.tasks[id] = &clusterpb.Task{
		Id: id, ServiceId: service, ServiceName: service, Slot: slot, Spec: d.services[service].GetSpec().GetTask(), NodeId: "node",
		Desired: lifecycle.Running, Status: &clusterpb.TaskStatus{State: lifecycle.Running}, CreatedAt: timestamppb.Now(), RunningAt: timestamppb.Now(),
	}
	d.commit(&kubepb.FollowDocumentsResponse{Tasks: []*clusterpb.Task{d.tasks[id]}})
	return d.tasks[id]
}

// apiClient sends requests to a server that uses a fakeDaemon.
type apiClient struct {
	t      *testing.T
	server *Server
	daemon *fakeDaemon
	grant  string
	header http.Header
}

// run runs test with a fake clock, as an admin.
func run(t *testing.T, test func(apiClient)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		d := &fakeDaemon{
			batches: make(chan *kubepb.FollowDocumentsResponse, 100), written: map[string]uint64{},
			services: map[string]*clusterpb.Service{}, tasks: map[string]*clusterpb.Task{},
			format: format.Newest, volumes: map[string]*clusterpb.DeclaredVolume{},
			other: func(proto.Message) error { return errdefs.ErrNotImplemented },
		}
		d.commit(&kubepb.FollowDocumentsResponse{Nodes: []*clusterpb.Node{{
			Id: "node", Description: &clusterpb.NodeDescription{Hostname: "node"}, Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY},
		}}})
		s := New(d, slog.New(slog.NewTextHandler(t.Output(), nil)))
		go s.Run(t.Context())
		synctest.Wait()
		test(apiClient{t: t, server: s, daemon: d, grant: "admin", header: http.Header{}})
	})
}

func (c apiClient) as(grant string) apiClient {
	c.grant = grant
	return c
}

func (c apiClient) with(header, value string) apiClient {
	c.header = c.header.Clone()
	c.header.Set(header, value)
	return c
}

// send sends "METHOD PATH", and returns once the server has responded or is blocked. The response to a watch keeps
// growing after send has returned.
func (c apiClient) send(line, body string) *httptest.ResponseRecorder {
	method, target, _ := strings.Cut(line, " ")
	r, w := httptest.NewRequestWithContext(c.t.Context(), method, target, strings.NewReader(body)), httptest.NewRecorder()
	r.Header = c.header.Clone()
	r.Header.Set(kubename.UserHeader, "alice")
	if c.grant == podCredential {
		r.Header.Set(kubename.UserHeader, podAccount.String())
	}
	r.Header.Set(kubename.CredentialHeader, c.grant)
	if method == http.MethodPatch && r.Header.Get("Content-Type") == "" {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	if strings.Contains(target, "watch=") {
		go c.server.ServeHTTP(w, r)
	} else {
		c.server.ServeHTTP(w, r)
	}
	synctest.Wait()
	return w
}

// expect checks the status code, and that the body has each of the texts. A text that starts with "!" must be absent.
func (c apiClient) expect(line, body string, code int, texts ...string) *httptest.ResponseRecorder {
	c.t.Helper()
	w := c.send(line, body)
	if w.Code != code {
		c.t.Fatalf("%s: status %d, want %d: %s", line, w.Code, code, w.Body)
	}
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(w.Body.String(), text) == absent {
			c.t.Errorf("%s: want %s to be present: %t, in %s", line, text, !absent, w.Body)
		}
	}
	return w
}

// exchanges lists the arguments of [apiClient.expect].
type exchanges []struct {
	line, body string
	code       int
	text       string
}

func (c apiClient) expectAll(list exchanges) {
	c.t.Helper()
	for _, e := range list {
		c.expect(e.line, e.body, e.code, e.text)
	}
}

// commit appends a log entry while the janitor may be calling the daemon.
func (c apiClient) commit(batch *kubepb.FollowDocumentsResponse) {
	c.daemon.mu.Lock()
	defer c.daemon.mu.Unlock()
	c.daemon.commit(batch)
}

func (c apiClient) index() uint64 {
	c.daemon.mu.Lock()
	defer c.daemon.mu.Unlock()
	return c.daemon.index
}

// change edits the daemon, commits its services and tasks, and waits until the server has received them.
func (c apiClient) change(edit func(*fakeDaemon)) {
	d := c.daemon
	d.mu.Lock()
	edit(d)
	d.commit(&kubepb.FollowDocumentsResponse{Services: slices.Collect(maps.Values(d.services)), Tasks: slices.Collect(maps.Values(d.tasks))})
	d.mu.Unlock()
	synctest.Wait()
}
