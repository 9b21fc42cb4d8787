package network_test

import (
	"context"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/muster/muster/cli/clitest"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/docker/dockertest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// managers serves the networks ingress, back (in use) and idle.
type managers struct {
	controlpb.UnimplementedNetworkServiceServer
	controlpb.UnimplementedNodeServiceServer

	created *clusterpb.NetworkSpec
	removed []string
}

func serve(t *testing.T) (*managers, clitest.Daemon) {
	t.Helper()
	m := new(managers)
	return m, clitest.Serve(t, func(r grpc.ServiceRegistrar) {
		controlpb.RegisterNetworkServiceServer(r, m)
		controlpb.RegisterNodeServiceServer(r, m)
	})
}

// ListNodes returns one node.
func (*managers) ListNodes(context.Context, *controlpb.ListNodesRequest) (*controlpb.ListNodesResponse, error) {
	return &controlpb.ListNodesResponse{Nodes: []*controlpb.NodeView{dockertest.Node()}}, nil
}

// ListNetworks returns an unsorted list.
func (*managers) ListNetworks(context.Context, *controlpb.ListNetworksRequest) (*controlpb.ListNetworksResponse, error) {
	return &controlpb.ListNetworksResponse{Networks: []*controlpb.NetworkView{
		{Network: &clusterpb.Network{Id: "ingress", Spec: &clusterpb.NetworkSpec{Name: "ingress"}, Subnets: []string{"10.128.0.0/16"}}},
		{Network: &clusterpb.Network{Id: strings.Repeat("i", 25), Spec: &clusterpb.NetworkSpec{Name: "idle"}, Subnets: []string{"10.129.0.0/24"}}},
		{Network: dockertest.Network().GetNetwork(), Services: 2, Tasks: 1},
	}}, nil
}

// GetNetwork finds only the network back.
func (*managers) GetNetwork(_ context.Context, r *controlpb.GetNetworkRequest) (*controlpb.GetNetworkResponse, error) {
	if r.GetNetwork() != "back" {
		return nil, errdefs.ErrNotFound.WithMessage("no network")
	}
	return dockertest.Network(), nil
}

// CreateNetwork records the request.
func (m *managers) CreateNetwork(_ context.Context, r *controlpb.CreateNetworkRequest) (*controlpb.CreateNetworkResponse, error) {
	m.created = r.GetSpec()
	return &controlpb.CreateNetworkResponse{Network: &clusterpb.Network{Id: "n1", Spec: r.GetSpec()}}, nil
}

// RemoveNetwork records the request. The network "gone" does not exist.
func (m *managers) RemoveNetwork(_ context.Context, r *controlpb.RemoveNetworkRequest) (*controlpb.RemoveNetworkResponse, error) {
	if r.GetNetwork() == "gone" {
		return nil, errdefs.ErrNotFound.WithMessage("no network")
	}
	m.removed = append(m.removed, r.GetNetwork())
	return &controlpb.RemoveNetworkResponse{Id: r.GetNetwork()}, nil
}

func squeeze(s string) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	for i, line := range lines {
		lines[i] = strings.Join(strings.Fields(line), " ")
	}
	return strings.Join(lines, "\n")
}

func TestList(t *testing.T) {
	_, d := serve(t)
	tests := map[string]string{
		"network ls": `
NETWORK ID     NAME      DRIVER    SCOPE
0123456789ab   back      overlay   swarm
iiiiiiiiiiii   idle      overlay   swarm
ingress        ingress   overlay   swarm`,
		"network ls -q --no-trunc -f name=^back$":                             "0123456789abcdefghijklmno",
		"network ls -f name=a --format {{.Name}}":                             "back",
		"network ls -f name=^i --format {{.Name}}":                            "idle\ningress",
		"network ls -f dangling=true --format {{.Name}}":                      "idle",
		"network ls -f dangling=false --format {{.Name}}":                     "back\ningress",
		"network ls -f type=custom --format {{.Name}}":                        "back\nidle",
		"network ls -f driver=bridge -q":                                      "",
		"network ls -f scope=swarm -f label=tier=data --format {{.Labels}}":   "tier=data",
		"network ls -f id=mno --format {{.Services}}/{{.Tasks}}/{{.Subnets}}": "2/1/10.2.0.0/24, fd00:2::/64",
		"network ls --format {{if.Internal}}{{.Name}}{{end}}{{.IPv6}}":        "backtrue\nfalse\nfalse",
	}
	for line, want := range tests {
		r := d.Run(t, strings.Fields(line)...)
		if got := squeeze(r.Out); r.Status != command.ExitOK || got != squeeze(want) {
			t.Errorf("%s: %s\n%s\nwant:\n%s", line, r.Err, got, squeeze(want))
		}
	}
}

func TestCreate(t *testing.T) {
	tests := map[string]struct {
		args string
		want *clusterpb.NetworkSpec
	}{
		"defaults":                     {"back", &clusterpb.NetworkSpec{Name: "back"}},
		"flags that Docker tools send": {"-d overlay --scope swarm --ipv4=true --label a=1 --label b back", &clusterpb.NetworkSpec{Name: "back", Ipv4: new(true), Labels: map[string]string{"a": "1", "b": ""}}},
		"node-local bridge":            {"-d bridge --scope local back", &clusterpb.NetworkSpec{Name: "back", Local: true}},
		"internal":                     {"--internal --ipv6 back", &clusterpb.NetworkSpec{Name: "back", Internal: true, Ipv6: true}},
		"ingress network":              {"--ingress mesh", &clusterpb.NetworkSpec{Name: "mesh", Ingress: true, Ipv6: true}},
		"IPv4-only ingress":            {"--ingress --ipv6=false mesh", &clusterpb.NetworkSpec{Name: "mesh", Ingress: true}},
		"IPv6 only":                    {"--ipv4=false --ipv6 back", &clusterpb.NetworkSpec{Name: "back", Ipv4: new(false), Ipv6: true}},
		"addresses are matched to subnets": {
			"--gateway fd00:1::1 --aux-address a=10.1.0.9 --ip-range 10.1.0.128/25 --gateway 10.1.0.1 --subnet 10.1.0.0/24 --subnet fd00:1::/64 back",
			&clusterpb.NetworkSpec{Name: "back", Subnets: []*clusterpb.SubnetSpec{
				{Subnet: "10.1.0.0/24", Range: "10.1.0.128/25", Reserved: map[string]string{"10.1.0.9": "a", "10.1.0.1": "gateway"}},
				{Subnet: "fd00:1::/64", Reserved: map[string]string{"fd00:1::1": "gateway"}},
			}},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			m, d := serve(t)
			r := d.Run(t, append([]string{"network", "create"}, strings.Fields(tt.args)...)...)
			if r.Status != command.ExitOK || r.Out != "n1\n" {
				t.Errorf("%+v", r)
			}
			if diff := cmp.Diff(tt.want, m.created, protocmp.Transform()); diff != "" {
				t.Errorf("%s (-want +got):\n%s", tt.args, diff)
			}
		})
	}
}

func TestRemove(t *testing.T) {
	m, d := serve(t)
	if r := d.Run(t, "network", "rm", "gone", "idle"); r.Status != command.ExitFailure || r.Out != "idle\n" || r.Err != "muster: no network\n" {
		t.Errorf("%+v, want the existing network removed, and an error", r)
	}
	if r := d.Run(t, "network", "rm", "-f", "gone", "back"); r.Status != command.ExitOK || r.Out != "back\n" || r.Err != "" {
		t.Errorf("%+v, want no error", r)
	}
	if got := strings.Join(m.removed, " "); got != "idle back" {
		t.Errorf("removed %s", got)
	}
}

func TestInspect(t *testing.T) {
	_, d := serve(t)
	const services = `{{.Name}}{{range $name, $s := .Services}} {{$name}}={{$s.VIP}}{{range .Tasks}} {{.EndpointIP}} on {{index .Info "Host IP"}}{{end}}{{end}}`
	for verbose, want := range map[string]string{
		"--verbose=false": "back\n",
		"--verbose":       "back db=10.2.0.254 10.2.0.129 on 192.0.2.1 idle=10.2.0.253\n",
	} {
		if r := d.Run(t, "network", "inspect", verbose, "-f", services, "back"); r.Out != want {
			t.Errorf("%s: %+v, want %q", verbose, r, want)
		}
	}
	if r := d.Run(t, "network", "inspect", "nope"); r.Status != command.ExitFailure || r.Out != "[]\n" {
		t.Errorf("%+v, want an empty list and an error", r)
	}
}

func TestPretty(t *testing.T) {
	_, d := serve(t)
	want := `ID:                 0123456789abcdefghijklmno
Name:               back
Labels:
 tier=data
Created:            about an hour ago
Internal:           true
Subnet:             10.2.0.0/24
 Range:             10.2.0.128/25
 Gateway:           10.2.0.1
 printer:           10.2.0.9
Subnet:             fd00:2::/64
Services:
 db:                10.2.0.254 fd00:2::fe
  db.1:             10.2.0.129 fd00:2::2 on alpha
 idle:              10.2.0.253
`
	r := d.Run(t, "network", "inspect", "--pretty", "back")
	if diff := cmp.Diff(want, r.Out); diff != "" {
		t.Errorf("%s (-want +got):\n%s", r.Err, diff)
	}
}

func TestCompletion(t *testing.T) {
	_, d := serve(t)
	for _, line := range []string{
		"network rm", "network inspect", "service create --network", "service update --network-add", "service update --network-rm",
	} {
		r := d.Run(t, append(append([]string{"__complete"}, strings.Fields(line)...), "")...)
		if r.Out != "back\nidle\n:4\n" {
			t.Errorf("%s: %+v", line, r)
		}
	}
}

func TestPrune(t *testing.T) {
	const deleted = "Deleted Networks:\nidle\n"
	tests := map[string]struct {
		args, answer, out string
		status            int
	}{
		"prompt confirmed":             {"", "y\n", deleted, command.ExitOK},
		"prompt declined":              {"", "\n", "", command.ExitFailure},
		"no input for the prompt":      {"", "", "", command.ExitFailure},
		"force skips the prompt":       {"-f", "", deleted, command.ExitOK},
		"label filter matches nothing": {"--filter label=x", "", "", command.ExitOK},
		"negated label filter":         {"-f --filter label!=x", "", deleted, command.ExitOK},
		"old enough":                   {"-f --filter until=1h", "", deleted, command.ExitOK},
		"too recent":                   {"-f --filter until=1960-01-01", "", "", command.ExitOK},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			m, d := serve(t)
			r := d.RunWith(t, tt.answer, append([]string{"network", "prune"}, strings.Fields(tt.args)...)...)
			if r.Status != tt.status || r.Out != tt.out || (len(m.removed) == 1) != (tt.out != "") {
				t.Errorf("%+v and removed %q, want status %d and %q", r, m.removed, tt.status, tt.out)
			}
		})
	}
}
