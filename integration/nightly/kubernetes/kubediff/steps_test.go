package kubediff

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// session is the run of one case on one side.
type session struct {
	*side
	behavior
	// variables has pairs of a name, such as $IP, and its value.
	variables []string
}

// run returns the transcript of a case, up to the first step that fails.
func (s *side) run(b behavior) (transcript []string, err error) {
	run := &session{side: s, behavior: b}
	// A namespace that is left behind only costs CPU.
	defer func() { _, _ = s.request(http.MethodDelete, run.url("namespace/"+b.Name), nil) }()
	if err := run.prepare(); err != nil {
		return nil, err
	}
	for line := range strings.Lines(b.Steps) {
		line = strings.TrimSpace(line)
		words := word.FindAllString(run.expand(line), -1)
		for i := range words {
			words[i] = strings.Trim(words[i], "'")
		}
		seen, err := run.step(words[0], words[1:])
		if err != nil {
			return transcript, fmt.Errorf("%s: %w", line, err)
		}
		transcript = append(transcript, "> "+line)
		transcript = slices.AppendSeq(transcript, strings.Lines(run.mask(seen)))
	}
	return transcript, nil
}

var word = regexp.MustCompile(`'[^']*'|\S+`)

func (s *session) prepare() error {
	if err := errors.Join(os.MkdirAll(s.hostFile(""), 0o755), s.create(object{Is: "namespace/" + s.Name})); err != nil {
		return err
	}
	for _, o := range s.Objects {
		if strings.Contains(s.Steps, "create "+o.Is+"\n") {
			continue
		}
		if err := s.create(o); err != nil {
			return fmt.Errorf("create %s: %w", o.Is, err)
		}
	}
	return nil
}

// step runs one step and returns what it records. session.url describes REF, and objects.field describes PATH. A CHECK
// is PATH=VALUE, PATH!=VALUE or PATH~REGEXP.
func (s *session) step(verb string, args []string) (string, error) {
	switch verb {
	case "create": // KIND/NAME, one of the case's objects
		return "", s.create(s.Objects[slices.IndexFunc(s.Objects, func(o object) bool { return o.Is == args[0] })])
	case "await": // REF CHECK...
		return "", await(func() error { return s.check(args[0], args[1:]) })
	case "hold": // DURATION REF CHECK... shows that something does not happen
		return "", hold(args[0], func() error { return s.check(args[1], args[2:]) })
	case "show": // REF PATH... records fields
		return s.show(args[0], args[1:])
	case "let": // NAME REF PATH defines $NAME for later steps and objects, and replaces the value in later records
		found, err := s.get(args[1])
		value, err := nonEmpty(found.field(args[2]), err)
		s.variables = append(s.variables, "$"+args[0], value)
		return "", err
	case "token": // NAME POD defines $NAME as the token of the pod's service account
		r := s.kubectl.Run("", "--namespace", s.Name, "exec", args[1], "--", "cat", "/var/run/secrets/kubernetes.io/serviceaccount/token")
		token, err := nonEmpty(strings.TrimSpace(r.Stdout), nil)
		s.variables = append(s.variables, "$"+args[0], token)
		return "", err
	case "logs": // POD[/CONTAINER] records a log
		return nonEmpty(s.log(args[0]))
	case "await-log": // POD[/CONTAINER] LINE
		return "", awaitLine(args[1], func() (string, error) { return s.log(args[0]) })
	case "await-metric": // PATH NAME
		return "", await(func() error { return s.scrape(args[0], args[1]) })
	case "notes": // records what the script "note" has written
		return nonEmpty(s.notes())
	case "await-note": // LINE
		return "", awaitLine(args[0], s.notes)
	case "touch": // FILE in the host directory
		return "", os.WriteFile(s.hostFile(args[0]), nil, 0o644)
	case "rm": // FILE in the host directory
		return "", os.Remove(s.hostFile(args[0]))
	case "evict": // POD
		_, err := s.request(http.MethodPost, s.url("pod/"+args[0]+"/eviction"),
			fmt.Appendf(nil, `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}}`, args[0]))
		return "", err
	case "kubectl", "!kubectl": // ARG... must succeed, or fail, and records the standard output and the exit status
		r := s.kubectl.Run("", append([]string{"--namespace", s.Name}, args...)...)
		if r.Exit < 0 || (r.Exit == 0) != (verb == "kubectl") {
			return "", fmt.Errorf("exit %d: %s", r.Exit, r.Stderr)
		}
		return fmt.Sprint(r.Stdout, "exit ", r.Exit), nil
	}
	return "", errors.New("unknown step")
}

// scrape checks that a path of the API has a series of a metric.
func (s *session) scrape(path, metric string) error {
	body, err := s.request(http.MethodGet, path, nil)
	if err == nil && !regexp.MustCompile(`(?m)^`+metric+`[{ ]`).Match(body) {
		return fmt.Errorf("no series of %s", metric)
	}
	return err
}

func (s *session) create(o object) error {
	manifest, err := json.Marshal(o.manifest(s.hostFile("")))
	if err != nil {
		return err
	}
	kind, _, _ := strings.Cut(o.Is, "/")
	timeout := await(func() error {
		_, err = s.request(http.MethodPost, s.url(kind)+"?fieldValidation=Strict", []byte(s.expand(string(manifest))))
		// Kubernetes refuses pods until a controller has created the account of a new namespace.
		if err != nil && strings.Contains(err.Error(), "error looking up service account") {
			return err
		}
		return nil
	})
	return errors.Join(timeout, err)
}

var checkSyntax = regexp.MustCompile(`^(.+?)(!=|=|~)(.*)$`)

func (s *session) check(ref string, checks []string) error {
	found, err := s.get(ref)
	if err != nil {
		return err
	}
	for _, check := range checks {
		parts := checkSyntax.FindStringSubmatch(check)
		got, operator, want := found.field(parts[1]), parts[2], parts[3]
		ok := (got == want) == (operator == "=")
		if operator == "~" {
			ok = regexp.MustCompile(want).MatchString(got)
		}
		if !ok {
			return fmt.Errorf("%s is %q", parts[1], got)
		}
	}
	return nil
}

func (s *session) show(ref string, paths []string) (string, error) {
	found, err := s.get(ref)
	var text strings.Builder
	for _, at := range paths {
		if value := found.field(at); value != "" {
			fmt.Fprintf(&text, "%s: %s\n", at, value)
		}
	}
	return nonEmpty(text.String(), err)
}

func (s *session) log(source string) (string, error) {
	pod, container, named := strings.Cut(source, "/")
	if !named {
		container = "main"
	}
	text, err := s.request(http.MethodGet, s.url("pod/"+pod)+"/log?container="+container, nil)
	return string(text), err
}

func (s *session) notes() (string, error) {
	text, err := os.ReadFile(s.hostFile("notes"))
	return string(text), err
}

func (s *session) hostFile(name string) string { return filepath.Join(s.dir, s.Name, name) }

func (s *session) expand(text string) string {
	return strings.NewReplacer(s.variables...).Replace(text)
}

func (s *session) mask(text string) string {
	for pair := range slices.Chunk(s.variables, 2) {
		text = regexp.MustCompile(`\b`+regexp.QuoteMeta(pair[1])+`\b`).ReplaceAllLiteralString(text, pair[0])
	}
	return text
}

func nonEmpty(text string, err error) (string, error) {
	if err == nil && text == "" {
		err = errors.New("observed nothing")
	}
	return text, err
}

const pollInterval = time.Second

func await(check func() error) error {
	for deadline := time.Now().Add(*stepTimeout); ; time.Sleep(pollInterval) {
		if err := check(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

func awaitLine(line string, read func() (string, error)) error {
	return await(func() error {
		text, err := read()
		if err == nil && !slices.Contains(strings.Split(text, "\n"), line) {
			return fmt.Errorf("found only %q", text)
		}
		return err
	})
}

func hold(duration string, check func() error) error {
	d, err := time.ParseDuration(duration)
	for end := time.Now().Add(d); err == nil && time.Now().Before(end); err = check() {
		time.Sleep(pollInterval)
	}
	return err
}
