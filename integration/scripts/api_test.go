package scripts

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/muster/muster/integration/cluster"
)

const apiUsage = "[@NODE] STATUS METHOD PATH [Header:value...] [BODY | < FILE]"

// exchange is an Engine API request from a script, and its response.
type exchange struct {
	node, method, target string
	header               http.Header
	body                 string

	status         int
	responseHeader http.Header
	resp           []byte
}

func (s scenario) api(ts *testscript.TestScript, _ bool, args []string) { s.exchange(ts, args) }

func (s scenario) record(ts *testscript.TestScript, _ bool, args []string) {
	s.recorded.WriteString(s.exchange(ts, args).transcript())
}

var headerArg = regexp.MustCompile(`^([A-Z][A-Za-z-]*):(.*)$`)

func (s scenario) exchange(ts *testscript.TestScript, args []string) *exchange {
	e := &exchange{node: "m1", header: make(http.Header)}
	if name, ok := strings.CutPrefix(args[0], "@"); ok {
		e.node, args = name, args[1:]
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	e.method, e.target = args[1], args[2]
	for args = args[3:]; len(args) > 0 && headerArg.MatchString(args[0]); args = args[1:] {
		key, value, _ := strings.Cut(args[0], ":")
		e.header.Add(key, value)
	}
	switch {
	case len(args) == 1:
		e.body = args[0]
	case len(args) == 2 && args[0] == "<":
		if e.body = ts.ReadFile(args[1]); strings.HasPrefix(e.body, "{") {
			e.body = os.Expand(e.body, ts.Getenv)
		}
	case len(args) > 0:
		ts.Fatalf("usage: api %s", apiUsage)
	}
	s.send(ts, e)
	_, err = io.WriteString(ts.Stdout(), readable(e.responseHeader, e.resp, nil))
	ts.Check(err)
	_, err = io.WriteString(ts.Stderr(), headerLines(e.responseHeader, nil))
	ts.Check(err)
	if e.status != want {
		ts.Fatalf("status %d, want %d", e.status, want)
	}
	return e
}

// send sends the request on a new connection and reads the entire response.
func (s scenario) send(ts *testscript.TestScript, e *exchange) {
	body, input := e.body, ""
	if e.header.Get("Upgrade") != "" {
		var first json.RawMessage
		_ = json.NewDecoder(strings.NewReader(body)).Decode(&first) // an attach request has no JSON body, only stdin
		body, input = string(first), strings.TrimPrefix(body[len(first):], "\n")
	}
	request, err := http.NewRequest(e.method, "http://docker"+escaped(e.target), strings.NewReader(body))
	ts.Check(err)
	if request.Header = e.header.Clone(); body != "" && e.header.Get("Content-Type") == "" {
		request.Header.Set("Content-Type", "application/json")
	}
	conn, err := cluster.DialDocker(s.ctx, s.host(ts, e.node))
	ts.Check(err)
	defer conn.Close()
	ts.Check(conn.SetDeadline(time.Now().Add(3 * time.Minute)))
	ts.Check(request.Write(conn))
	wire := bufio.NewReader(conn)
	response, err := http.ReadResponse(wire, request)
	ts.Check(err)
	defer response.Body.Close()
	var resp io.Reader = response.Body
	if response.StatusCode == http.StatusSwitchingProtocols {
		resp = wire
		_, _ = io.WriteString(conn, input) // the process may have exited
		ts.Check(conn.(interface{ CloseWrite() error }).CloseWrite())
	}
	e.status, e.responseHeader = response.StatusCode, response.Header
	e.resp, err = io.ReadAll(resp)
	ts.Check(err)
}

// escaped URL-escapes target so that scripts can write JSON filters literally.
func escaped(target string) string {
	return regexp.MustCompile(`[ "{}\[\]\\^|]`).ReplaceAllStringFunc(target, url.PathEscape)
}

// pick sets a variable to a value from the last JSON output. Values other than strings are stored
// as JSON.
func pick(ts *testscript.TestScript, _ bool, args []string) {
	values, ok := jsonValues([]byte(ts.ReadFile("stdout")))
	if !ok || len(values) == 0 {
		ts.Fatalf("no JSON was printed")
	}
	v := values[0]
	for step := range strings.SplitSeq(args[1], ".") {
		object, _ := v.(map[string]any)
		list, _ := v.([]any)
		if i, err := strconv.Atoi(step); err == nil && i < len(list) {
			v = list[i]
		} else if v, ok = object[step]; !ok {
			ts.Fatalf("%s: the JSON has no element %s", args[1], step)
		}
	}
	if _, plain := v.(string); !plain {
		v = strings.TrimSpace(indented(v))
	}
	ts.Setenv(args[0], fmt.Sprint(v))
}
