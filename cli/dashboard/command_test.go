package dashboard

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// userConn is the connection of a context with a user's credential. It serves only WhoAmI.
type userConn struct{ grpc.ClientConnInterface }

func (userConn) Invoke(_ context.Context, method string, _, reply any, _ ...grpc.CallOption) error {
	response, ok := reply.(*accesspb.WhoAmIResponse)
	if !ok {
		return errors.New("unexpected call of " + method)
	}
	response.User = &clusterpb.User{Name: "eve", Grants: []*clusterpb.Grant{{Role: access.Deployer, Stack: "a"}}}
	return nil
}

func TestCommandServesUntilInterrupted(t *testing.T) {
	printed, out := io.Pipe()
	var notices strings.Builder
	cmd := NewCommand(&command.Env{
		Out: out, Err: &notices,
		Control: func() (grpc.ClientConnInterface, error) { return userConn{}, nil },
		Local:   func() (nodepb.LocalServiceClient, error) { return nil, errors.New("a laptop") },
	})
	cmd.SetArgs([]string{"--role", "viewer", "--listen", "127.0.0.1:0"})
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	go func() { _ = out.CloseWithError(cmd.ExecuteContext(ctx)) }()
	link, err := bufio.NewReader(printed).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	home, form, _ := strings.Cut(strings.TrimSpace(link), "/login?")
	jar, _ := cookiejar.New(nil)
	for _, step := range [][3]string{{"POST", "/login", "You are signed in."}, {"GET", "/services/web/update", "you are signed in as viewer"}} {
		r, _ := http.NewRequest(step[0], home+step[1], strings.NewReader(form))
		r.Header = http.Header{"Origin": {home}, "Content-Type": {"application/x-www-form-urlencoded"}}
		response, err := (&http.Client{Jar: jar}).Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if !strings.Contains(string(body), step[2]) {
			t.Errorf("%q: %s", step, body)
		}
	}
	interrupt()
	if _, err := io.ReadAll(printed); err != nil {
		t.Errorf("reading the command's output: %v", err)
	}
	if want := "The link signs in as the user eve (deployer,stack=a), limited to --role viewer, can be used once"; !strings.Contains(notices.String(), want) {
		t.Errorf("got %q, want %q", notices.String(), want)
	}
}

func TestRedirectIsPrivate(t *testing.T) {
	const origin = "http://127.0.0.1:2378"
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	file, err := writeRedirect(origin + "/login?token=T")
	if err != nil {
		t.Fatal(err)
	}
	content, _ := os.ReadFile(file)
	if info, _ := os.Stat(file); info.Mode() != 0o600 || !strings.Contains(string(content), "url="+origin+`/login?token=T"`) {
		t.Errorf("the file is %s: %s", info.Mode(), content)
	}
}
