package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// runMainVar makes the test binary run the program. Compose changes the environment of its process, and may exit it.
const runMainVar = "MUSTER_TEST_RUN_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(runMainVar) != "" {
		main()
	}
	m.Run()
}

type tree = map[string]string

// invocation is a run of "muster compose" on a node whose project shop has containers of the services web and orphan.
type invocation struct {
	// files are written into an empty directory.
	files tree
	// dir is the working directory, relative to the files.
	dir string
	// env and args are separated by spaces.
	env, args string
	stdin     string
	// closesStdout makes standard output a pipe without a reader.
	closesStdout bool
}

// outcome has the result of an invocation. The home directory is spelled HOME, and the directory of the files DIR.
type outcome struct {
	status         int
	stdout, stderr string
	// requests has a line with the method, the path and the body of each request.
	requests string
	// leftovers are the regular files that remain in the temporary directory.
	leftovers []string
}

func (i invocation) run(t *testing.T) outcome {
	t.Helper()
	dir, home, temp := t.TempDir(), t.TempDir(), t.TempDir()
	for name, content := range i.files {
		file := filepath.Join(dir, name)
		if inHome, ok := strings.CutPrefix(name, "HOME/"); ok {
			file = filepath.Join(home, inHome)
		}
		check(t, os.MkdirAll(filepath.Dir(file), 0o700))
		check(t, os.WriteFile(file, []byte(content), 0o600))
	}
	self, err := os.Executable()
	check(t, err)
	var engine recordingEngine
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), self, strings.Fields("compose "+i.args)...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = filepath.Join(dir, i.dir), strings.NewReader(i.stdin), &stdout, &stderr
	cmd.Env = append(strings.Fields(i.env), runMainVar+"=1", "HOME="+home, "TMPDIR="+temp, "MUSTER_ENGINE_HOST="+engine.serve(t))
	if i.closesStdout {
		r, w, err := os.Pipe()
		check(t, err)
		check(t, r.Close())
		defer w.Close()
		cmd.Stdout = w
	}
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	spell := strings.NewReplacer(dir, "DIR", home, "HOME").Replace
	o := outcome{status: cmd.ProcessState.ExitCode(), stdout: spell(stdout.String()), stderr: spell(stderr.String()), requests: spell(engine.log())}
	check(t, filepath.WalkDir(temp, func(name string, entry os.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			o.leftovers = append(o.leftovers, name)
		}
		return err
	}))
	return o
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type recordingEngine struct {
	mu       sync.Mutex
	requests strings.Builder
}

func (e *recordingEngine) serve(t *testing.T) (host string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "") //nolint:usetesting // a test's name can make the path too long for a socket
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	l, err := net.Listen("unix", filepath.Join(dir, "s"))
	check(t, err)
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: e}}
	server.Start()
	t.Cleanup(server.Close)
	return "unix://" + l.Addr().String()
}

func (e *recordingEngine) log() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.requests.String()
}

func (e *recordingEngine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const apiVersion = "1.52" // from 1.57 on, Compose runs jobs through an extension of the engine
	const container = `{"Id": "%s", "Names": ["/shop-%[1]s-1"], "State": "running", "Labels": {"com.docker.compose.project": "shop",
		"com.docker.compose.service": "%[1]s", "com.docker.compose.container-number": "1", "com.docker.compose.oneoff": "False"}}`
	body, _ := io.ReadAll(r.Body)
	e.mu.Lock()
	defer e.mu.Unlock()
	fmt.Fprintln(&e.requests, r.Method, r.URL.Path, string(body))
	w.Header().Set("Api-Version", apiVersion)
	isList := strings.HasSuffix(r.URL.Path, "/containers/json")
	switch kind := path.Base(r.URL.Path); {
	case isList && strings.Contains(r.FormValue("filters"), "project=shop"):
		fmt.Fprintf(w, "[%s, %s]", fmt.Sprintf(container, "web"), fmt.Sprintf(container, "orphan"))
	case isList, kind == "networks":
		fmt.Fprintln(w, "[]")
	case kind == "wait":
		fmt.Fprintln(w, `{"StatusCode": 3}`)
	case kind == "create":
		http.Error(w, "the test ends here", http.StatusNotImplemented)
	default:
		fmt.Fprintf(w, `{"ApiVersion": %q, "Id": "0123456789abcdef", "Config": {}, "State": {}}`, apiVersion)
	}
}
