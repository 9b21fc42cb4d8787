package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	controlapi "github.com/moby/buildkit/api/services/control"
	"github.com/moby/buildkit/solver/errdefs"
	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/api/types/jsonstream"

	"github.com/muster/muster/proto/image"
)

const (
	// stderrStream is the number of a step's standard error in BuildKit's log.
	stderrStream = 2
	// maxQuiet limits the output that a quiet build keeps in case it fails, in bytes.
	maxQuiet = 1 << 20
	// shortID is the length of an abbreviated image ID.
	shortID = 12
)

var (
	// vertexName matches the name of an instruction in BuildKit's progress, such as "[build 2/5] RUN make".
	vertexName = regexp.MustCompile(`(?s)^\[(?:\S+/\S+ )?(?:(\S+) +)? *(\d+)/(\d+)\] (.*)`)
	// exitMessage matches BuildKit's error for a failed RUN step.
	exitMessage = regexp.MustCompile(`process (".*") did not complete successfully: exit code: (\d+)`)
)

// message is one line of the response. Older clients read only the "error" field of a failure.
type message struct {
	jsonstream.Message
	ErrorMessage string `json:"error,omitempty"`
}

// output writes the response of POST /build.
type output struct {
	w       http.ResponseWriter
	options *options
	// withheld is the output of a quiet build.
	withheld strings.Builder

	steps   []step
	printed map[int]bool // by index in steps
	// vertices contains the vertices that were printed. The value is true if the vertex's result was printed too.
	vertices map[string]bool
	// triggers counts the ONBUILD instructions of each stage, which shift the numbers of its vertices.
	triggers map[string]int
}

func newOutput(w http.ResponseWriter, o *options, steps []step) *output {
	w.Header().Set("Content-Type", "application/json")
	_ = http.NewResponseController(w).Flush()
	return &output{w: w, options: o, steps: steps, printed: make(map[int]bool), vertices: make(map[string]bool), triggers: make(map[string]int)}
}

// send writes a message. It ignores errors, because a disconnect cancels the build.
func (o *output) send(m message) {
	line, _ := json.Marshal(m) // a message has only encodable types
	_, _ = o.w.Write(append(line, "\r\n"...))
	_ = http.NewResponseController(o.w).Flush()
}

func (o *output) printf(format string, args ...any) {
	if !o.options.quiet {
		o.send(message{Message: jsonstream.Message{Stream: fmt.Sprintf(format, args...)}})
	} else if o.withheld.Len() < maxQuiet {
		fmt.Fprintf(&o.withheld, format, args...)
	}
}

// aux sends structured data, unless the build is quiet.
func aux[T []byte | build.Result](o *output, id string, value T) {
	if data, err := json.Marshal(value); err == nil && !o.options.quiet {
		o.send(message{Message: jsonstream.Message{ID: id, Aux: new(json.RawMessage(data))}})
	}
}

// status reports progress.
func (o *output) status(s *controlapi.StatusResponse) {
	if !o.options.classic {
		if data, err := s.MarshalVT(); err == nil {
			aux(o, "moby.buildkit.trace", data)
		}
		return
	}
	for _, v := range s.GetVertexes() {
		o.vertex(v)
	}
	for _, l := range s.GetLogs() {
		if l.GetStream() == stderrStream {
			o.printf("\x1b[91m%s\x1b[0m", l.GetMsg())
		} else {
			o.printf("%s", l.GetMsg())
		}
	}
}

// vertex prints an instruction when the instruction starts. It also prints the result if the result came from the
// cache.
func (o *output) vertex(v *controlapi.Vertex) {
	m := vertexName.FindStringSubmatch(v.GetName())
	if m == nil || v.GetStarted() == nil {
		return
	}
	stage, total, text := m[1], m[3], m[4]
	number, _ := strconv.Atoi(m[2]) // cannot fail: the pattern matches only digits
	if stage == "" && len(o.steps) > 0 {
		stage = o.steps[len(o.steps)-1].stage // BuildKit omits the name of the only stage
	}
	finished, started := o.vertices[v.GetDigest()]
	if !started {
		i := slices.IndexFunc(o.steps, func(s step) bool { return s.stage == stage && s.vertex == number-o.triggers[stage] })
		switch {
		case len(o.steps) == 0:
			o.printf("Step %d/%s : %s\n", number, total, text)
		case strings.HasPrefix(text, "ONBUILD "):
			o.triggers[stage]++
			o.printf("# Executing build trigger: %s\n", strings.TrimPrefix(text, "ONBUILD "))
		case i >= 0:
			o.printSteps(i)
		}
	}
	if v.GetCached() && !finished && !strings.HasPrefix(text, "FROM ") {
		o.printf(" ---> Using cache\n")
	}
	o.vertices[v.GetDigest()] = finished || v.GetCached()
}

// printSteps prints the step with the given index. It first prints the earlier steps of the same stage that were not
// printed yet.
func (o *output) printSteps(last int) {
	for i, s := range o.steps[:last+1] {
		if !o.printed[i] && (s.stage == "" || s.stage == o.steps[last].stage) {
			o.printed[i] = true
			o.printf("Step %d/%d : %s\n", i+1, len(o.steps), s.text)
		}
	}
}

// finish reports the result of the build.
func (o *output) finish(imageID string, err error) {
	switch {
	case err != nil:
		o.fail(err)
	case imageID == "":
	case o.options.quiet:
		o.send(message{Message: jsonstream.Message{Stream: imageID + "\n"}})
	case !o.options.classic:
		aux(o, "moby.image.id", build.Result{ID: imageID})
	default:
		o.printSteps(len(o.steps) - 1)
		_, hex, _ := strings.Cut(imageID, ":")
		o.printf(" ---> %.*s\n", shortID, hex)
		aux(o, "", build.Result{ID: imageID})
		o.printf("Successfully built %.*s\n", shortID, hex)
		for _, tag := range o.options.tags {
			o.printf("Successfully tagged %s\n", image.Familiar(tag))
		}
	}
}

// fail reports an error with its line in the Dockerfile. Clients of the classic builder parse the message of a failed
// command, so for that error the Dockerfile line is printed separately.
func (o *output) fail(err error) {
	failure := jsonstream.Error{Message: err.Error()}
	var location string
	if sources := errdefs.Sources(err); len(sources) > 0 && len(sources[0].GetRanges()) > 0 {
		file, line := sources[0].GetInfo(), sources[0].GetRanges()[0].GetStart().GetLine()
		location = fmt.Sprintf("%s:%d", file.GetFilename(), originalLine(file.GetData(), int(line)))
	}
	if m := exitMessage.FindStringSubmatch(failure.Message); m != nil && o.options.classic {
		command, _ := strconv.Unquote(m[1]) // cannot fail: BuildKit quoted the command
		failure.Code, _ = strconv.Atoi(m[2])
		failure.Message = fmt.Sprintf("The command '%s' returned a non-zero code: %d", command, failure.Code)
		o.printf(" ---> Failed at %s\n", cmp.Or(location, "this step"))
	} else if location != "" {
		failure.Message = location + ": " + failure.Message
	}
	if o.withheld.Len() > 0 {
		o.send(message{Message: jsonstream.Message{Stream: o.withheld.String()}})
	}
	o.send(message{Message: jsonstream.Message{Error: &failure}, ErrorMessage: failure.Message})
}
