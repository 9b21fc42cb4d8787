package scenario

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"path"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/userkey"
)

// AddUser creates a user and returns a token for that user.
func AddUser(ctx context.Context, c *cluster.Cluster, name string, roles ...string) userkey.Token {
	c.T().Helper()
	RunOnM1(ctx, c, strings.Join(append([]string{"user create " + name}, roles...), " --role "))
	return AddToken(ctx, c, name, "1h")
}

// AddToken creates another token for a user.
func AddToken(ctx context.Context, c *cluster.Cluster, name, ttl string) userkey.Token {
	c.T().Helper()
	out := c.Leader().Muster(ctx, "token", "create", "--ttl", ttl, name)
	token, err := userkey.ParseToken(strings.TrimSpace(out.Out))
	if err != nil {
		c.T().Fatalf("%v: %+v", err, out)
	}
	return token
}

// CertificateOf returns the client certificate of a token.
func CertificateOf(t *testing.T, token userkey.Token) tls.Certificate {
	t.Helper()
	cert, err := token.Certificate()
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

// UserConn is a user's connection to the control port of a node.
type UserConn struct {
	*grpc.ClientConn
	t *testing.T
}

// DialAs connects to a node's control port with a client certificate.
func DialAs(c *cluster.Cluster, to *cluster.Node, cert tls.Certificate) UserConn {
	c.T().Helper()
	secure := credentials.NewTLS(&tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{cert}})
	conn, err := grpc.NewClient("passthrough:"+to.ControlAddr(), append(rpcerror.DialOptions(),
		grpc.WithTransportCredentials(secure), grpc.WithContextDialer(cluster.NetworkOf(to).Dial))...)
	if err != nil {
		c.T().Fatal(err)
	}
	return UserConn{conn, c.T()}
}

// ConnectUser creates a user and connects to the leader with its token.
func ConnectUser(ctx context.Context, c *cluster.Cluster, name, role string) UserConn {
	return DialAs(c, c.Leader(), CertificateOf(c.T(), AddUser(ctx, c, name, role)))
}

// DialSocket connects to a node as muster-kube does.
func DialSocket(c *cluster.Cluster, n *cluster.Node) UserConn {
	conn, err := client.NewConn(func(ctx context.Context) (net.Conn, error) { return cluster.DialSocket(ctx, n) })
	if err != nil {
		c.T().Fatal(err)
	}
	return UserConn{conn, c.T()}
}

// Open starts the call "METHOD REQUEST", with the request in text format. The returned function yields the
// call's next response in that format.
func (p UserConn) Open(ctx context.Context, line string) (next func() (string, error)) {
	p.t.Helper()
	method, fields, _ := strings.Cut(line, " ")
	method = fullMethods()[method]
	request := dynamicpb.NewMessage(call.Describe(method).Input())
	if err := prototext.Unmarshal([]byte(fields), request); err != nil {
		p.t.Fatalf("%s: %v", line, err)
	}
	stream, err := p.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	if err != nil {
		return func() (string, error) { return "", err }
	}
	if stream.SendMsg(request) == nil && !call.Describe(method).IsStreamingClient() {
		_ = stream.CloseSend()
	}
	return func() (string, error) {
		response := dynamicpb.NewMessage(call.Describe(method).Output())
		err := stream.RecvMsg(response)
		return response.String(), err
	}
}

// Expect makes a call whose outcome must match the patterns. A pattern that starts with "!" must
// not match.
func (p UserConn) Expect(ctx context.Context, line string, patterns ...string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	got := ReadToEnd(p.Open(ctx, line))
	for _, want := range patterns {
		if pattern, not := strings.CutPrefix(want, "!"); regexp.MustCompile(pattern).MatchString(got) == not {
			p.t.Errorf("%s: want %q in %.1000s", line, want, got)
		}
	}
}

// Patterns for [UserConn.Expect].
const (
	Succeeds   = "(?m)^EOF$"
	OutOfScope = "^permission denied: .* scope that covers it"
	NeedsAdmin = "^permission denied: .* needs the role admin"
)

// fullMethods are the methods that users may call, by their short names.
var fullMethods = sync.OnceValue(func() map[string]string {
	full := make(map[string]string)
	ForEachMethod(func(name string, rule call.Rule) {
		if rule.Permission != "" && (rule.Leader || full[path.Base(name)] == "") { // a node may have a method of the same name
			full[path.Base(name)] = name
		}
	})
	return full
})

// ReadToEnd returns all responses of a call, and then its error or "EOF".
func ReadToEnd(next func() (string, error)) string {
	var all []string
	for {
		response, err := next()
		if err != nil {
			return strings.Join(append(all, err.Error()), "\n")
		}
		all = append(all, response)
	}
}

// StackLabel returns the label of a stack's objects in protobuf text format.
func StackLabel(name string) string {
	return `labels{key:"com.docker.stack.namespace" value:"` + name + `"}`
}

// KubeWrite returns a call of WriteDocuments that cannot conflict. OWNED and PODS abbreviate the owner and the network.
func KubeWrite(namespace, fields string) string {
	return fmt.Sprintf(`WriteDocuments stack:%q index:1000000 `, namespace) + strings.NewReplacer(
		"OWNED", `labels{key:"muster.kube.owner" value:"deployments/web"}`, "PODS", `networks{network:"kubernetes"}`,
	).Replace(fields)
}
