package container

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/pod"
)

// list works without a leader, because a node serves its own containers.
var list = ui.Content{Template: templates.Named("containers"), Load: loadList, Refresh: ui.RefreshSlow, Leaderless: true}

const (
	// maxNodes is the size of the largest cluster in which the list covers all nodes. Each node costs one call.
	maxNodes = 16
	// nodeTimeout limits the wait for a node that has failed but is not yet marked as down.
	nodeTimeout = 2 * time.Second
)

func findAll(ctx context.Context, r *ui.Request) (*ui.Subject, error) {
	s := &ui.Subject{Section: "Containers", Title: "Standalone containers", EventFilters: []string{"type=node"}}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	return s, s.LoadNodes(ctx, r)
}

// localNode returns the ID of the manager that the dashboard is connected to, or "" if it does not respond.
func localNode(ctx context.Context, r *ui.Request) string {
	status, _ := nodepb.NewLocalServiceClient(r.Conn).GetStatus(ctx, &nodepb.GetStatusRequest{}) // without the ID, the page offers no actions
	return status.GetNodeId()
}

type table struct {
	ui.List[row]
	// Local is the node whose containers can be changed. It is empty if that node did not respond.
	Local ui.Link
	// Partial is set if the list covers only the connected manager, even though the user has not selected a node.
	Partial  bool
	Warnings []string
}

type row struct {
	ID               string
	Container, Node  ui.Link
	Status           ui.Status
	Image, Ports     string
	Created, Changed *timestamppb.Timestamp
	labels           []string
}

func (r row) Texts() []string {
	return append([]string{r.ID, r.Container.Text, r.Node.Text, r.Status.Text, r.Image, r.Ports}, r.labels...)
}

func loadList(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	selected, err := s.SelectedNode(r)
	// Without a leader, the list of nodes is empty. In that case, ignore the selection instead of failing.
	if err != nil && len(s.Nodes) > 0 {
		return nil, err
	}
	var data table
	if local := localNode(ctx, r); local != "" {
		data.Local = s.NodeLink(local)
	}
	nodes := s.SortedNodes()
	if selected != nil {
		nodes = []*clusterpb.Node{selected}
	} else if data.Partial = len(nodes) == 0 || len(nodes) > maxNodes; data.Partial {
		nodes = []*clusterpb.Node{nil}
	}
	found, errs := make([][]*containerspb.Container, len(nodes)), make([]error, len(nodes))
	var calls ui.Group
	for i, n := range nodes {
		calls.Go(func() { found[i], errs[i] = containersOn(ctx, r, n) })
	}
	calls.Wait()
	for i, err := range errs {
		if err != nil {
			data.Warnings = append(data.Warnings, cmp.Or(lifecycle.NodeName(nodes[i]), "the connected manager")+": "+ui.Message(err))
		}
	}
	var rows []row
	for _, c := range slices.Concat(found...) {
		if c.GetStandalone() != nil {
			rows = append(rows, rowOf(s, c, r.Findings()))
		}
	}
	slices.SortFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.Status.Tone, b.Status.Tone), ui.CompareNames(a.Container.Text, b.Container.Text), ui.CompareNames(a.Node.Text, b.Node.Text))
	})
	data.List = ui.Search(r, rows)
	return data, nil
}

// containersOn lists the containers of a node, or those of the connected manager if n is nil.
func containersOn(ctx context.Context, r *ui.Request, n *clusterpb.Node) ([]*containerspb.Container, error) {
	if lifecycle.Down(n) {
		return nil, errdefs.ErrUnavailable.WithMessage("the node is down")
	}
	ctx, cancel := context.WithTimeout(call.To(ctx, n.GetId()), nodeTimeout)
	defer cancel()
	all, err := client.ListContainers(ctx, containerspb.NewContainerServiceClient(r.Conn), false)
	if errdefs.IsDeadlineExceeded(err) {
		return nil, fmt.Errorf("no response within %s", nodeTimeout)
	}
	return all, err
}

func rowOf(s *ui.Subject, c *containerspb.Container, findings ui.Findings) row {
	own := c.GetStandalone()
	main := pod.Main(own.GetSpec().GetTask())
	return row{
		ID: own.GetId(), Container: ui.Link{Text: own.GetName(), Path: pathOf(c)}, Node: s.NodeLink(c.GetTask().GetNodeId()),
		Status: status(c, findings), Image: human.Image(main.GetImage(), false), Ports: ports(own),
		Created: own.GetCreatedAt(), Changed: since(own), labels: human.Pairs(main.GetLabels()),
	}
}
