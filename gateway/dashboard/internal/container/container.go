package container

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/proto/volume"
)

var details = ui.Content{Template: templates.Named("container"), Load: loadDetails, Refresh: ui.RefreshSlow}

// maxCheckOutput is how many characters of a health check's output are shown.
const maxCheckOutput = 500

// pathOf returns the path of a container's page. It includes the node, because no manager has a record of the container.
func pathOf(c *containerspb.Container) string {
	return "/containers/" + c.GetStandalone().GetId() + "@" + c.GetTask().GetNodeId()
}

// get returns the container that the request names as CONTAINER[@NODE]. CONTAINER is an ID, an ID prefix or a name. NODE
// is a node's ID, and defaults to the connected manager.
func get(ctx context.Context, r *ui.Request) (*containerspb.Container, error) {
	name, nodeID, _ := strings.Cut(r.Name, "@")
	notFound := fmt.Errorf("no standalone container %s: %w", text.Quote(name), errdefs.ErrNotFound)
	if nodeID != "" && !id.Valid(nodeID) {
		return nil, fmt.Errorf("no node %s: %w", text.Quote(nodeID), errdefs.ErrNotFound)
	}
	ctx, api := call.To(ctx, nodeID), containerspb.NewContainerServiceClient(r.Conn)
	located, err := api.LocateContainer(ctx, &containerspb.LocateContainerRequest{Name: name})
	if err = r.Explain(err); errdefs.IsDeadlineExceeded(err) {
		return nil, errdefs.ErrUnavailable.WithMessage("the container's node did not respond")
	}
	if err != nil {
		return nil, err
	}
	if !id.IsStandalone(located.GetContainerId()) {
		return nil, notFound
	}
	found, err := api.GetContainer(ctx, &containerspb.GetContainerRequest{ContainerId: located.GetContainerId()})
	c := found.GetContainer()
	if c.GetTask() != nil {
		c.Task.NodeId = located.GetNodeId() // the server for standalone containers has no record of the node's ID
	}
	return c, err
}

func find(ctx context.Context, r *ui.Request) (s *ui.Subject, err error) {
	s = &ui.Subject{Section: "Containers", Title: "Container", EventFilters: []string{"type=node"}}
	if s.Container, err = get(ctx, r); err != nil {
		return s, err
	}
	c, own := s.Container, s.Container.GetStandalone()
	local, nodeID := localNode(ctx, r), c.GetTask().GetNodeId()
	limited, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	_ = s.LoadNodes(limited, r) // without a leader, the page shows the node's ID instead of its name
	main := pod.Main(own.GetSpec().GetTask())
	s.Title, s.Path, s.Tabs = own.GetName(), "/containers/"+url.PathEscape(r.Name), []string{"Overview", "Logs"}
	s.Status, s.Health = status(c, r.Findings()), healthOf(c, r.Findings())
	s.ContainerID, s.ContainerNodeID = own.GetId(), nodeID
	s.Facts = []ui.Fact{
		{Name: "Node", Value: s.NodeLink(nodeID)},
		{Name: "Image", Value: ui.Link{Text: human.Image(main.GetImage(), false), Path: "/images/" + url.PathEscape(own.GetImageDigest())}},
		ui.Plain("Ports", ports(own)), ui.Plain("Since", ui.Ago(since(own))),
		ui.Plain("Restart policy", restartPolicy(own)),
		ui.Plain("Restarts", strconv.Itoa(int(own.GetRestartCount()))), ui.Plain("Created", ui.Ago(own.GetCreatedAt())),
		ui.Plain("ID", id.Short(own.GetId())), ui.LabelsFact(main.GetLabels()),
	}
	if local != "" && local == nodeID {
		s.Actions = actions(own, pathOf(c), s.NodeLink(nodeID).Text)
	}
	return s, nil
}

type description struct {
	*standalonepb.Container
	Node      ui.Link
	ReadOnly  bool
	Err       string
	LastLines []string
	Mounts    []mountRow
	Checks    []*standalonepb.HealthResult
}

type mountRow struct {
	Target, Type string
	Source       ui.Link
	ReadOnly     bool
}

func loadDetails(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	own := s.Container.GetStandalone()
	data := description{
		Container: own, Node: s.NodeLink(s.Container.GetTask().GetNodeId()), ReadOnly: len(s.Actions) == 0,
		Err: human.Printable(own.GetStatus().GetErr()),
	}
	if s.Status.Troubled() || state(s.Container).Tone == ui.Muted {
		data.LastLines = observe.LastLines(ctx, r, s)
	}
	for _, m := range own.GetMounts() {
		row := mountOf(m)
		if data.ReadOnly && volume.On(s.Nodes[s.Container.GetTask().GetNodeId()].GetNode(), row.Source.Text) == nil {
			row.Source.Path = "" // omit the link, because other nodes do not report their anonymous volumes
		}
		data.Mounts = append(data.Mounts, row)
	}
	for _, check := range slices.Backward(own.GetHealthLog()) {
		check.Output = human.Ellipsis(human.Printable(strings.TrimSpace(check.GetOutput())), maxCheckOutput)
		data.Checks = append(data.Checks, check)
	}
	return data, nil
}

func mountOf(m *clusterpb.Mount) mountRow {
	row := mountRow{Target: human.Printable(m.GetTarget()), ReadOnly: m.GetReadOnly(), Type: "tmpfs"}
	switch {
	case m.GetVolume() != nil:
		name := m.GetVolume().GetVolume().GetName()
		row.Type, row.Source = "volume", ui.LinkTo("volumes", name)
	case m.GetBind() != nil:
		row.Type, row.Source.Text = "bind", human.Printable(m.GetBind().GetSource())
	case m.GetImage() != nil:
		row.Type, row.Source.Text = "image", m.GetImage().GetImage()
	}
	return row
}
