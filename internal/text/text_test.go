package text

import (
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	_ "github.com/muster/muster/proto/control/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func TestClean(t *testing.T) {
	tests := map[string]struct {
		s     string
		limit int
		want  string
	}{
		"plain":                              {"all is well", 100, "all is well"},
		"non-ASCII characters":               {"größe 30 µs, 温度", 100, "größe 30 µs, 温度"},
		"lines and tabs":                     {"a\tb\nc\n", 100, "a\tb\nc\n"},
		"CRLF and CR line endings":           {"a\r\nb\rc", 100, "a\nb\nc"},
		"not UTF-8":                          {"\xff\xfe", 100, "\ufffd\ufffd"},
		"terminal escape sequences":          {"\x1b[31mred\x07", 100, "\ufffd[31mred\ufffd"},
		"8-bit control character":            {"\u009b31m", 100, "\ufffd31m"},
		"NUL and DEL":                        {"a\x00b\x7f", 100, "a\ufffdb\ufffd"},
		"right-to-left override":             {"exe.\u202etxt", 100, "exe.\ufffdtxt"},
		"truncated":                          {strings.Repeat("x", 200), 10, "xxxxxxx…"},
		"limit inside a two-byte character":  {"aéééééé", 8, "aéé…"},
		"limit inside a four-byte character": {"a😀😀😀", 10, "a😀…"},
		"truncated invalid UTF-8":            {strings.Repeat("\xff", 20), 10, "\ufffd\ufffd…"},
		"replacements exceed the limit":      {"\x00\x00\x00\x00", 6, "\ufffd…"},
		"exactly at the limit":               {"abcdef", 6, "abcdef"},
		"empty":                              {"", 6, ""},
		"limit fits only the ellipsis":       {"abcdef", 3, "…"},
		"replacement character in the input": {"a\ufffdb", 100, "a\ufffdb"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got := Clean(tt.s, tt.limit)
			if got != tt.want {
				t.Errorf("%q, want %q", got, tt.want)
			}
			if again := Clean(got, tt.limit); again != got {
				t.Errorf("Clean is not idempotent: second result %q", again)
			}
		})
	}
}

func FuzzClean(f *testing.F) {
	f.Add("\xff\x1b[31mé\r\n", 5)
	f.Fuzz(func(t *testing.T, s string, limit int) {
		limit = 3 + (limit%5000+5000)%5000
		if got := Clean(s, limit); !isClean(got) || len(got) > limit {
			t.Errorf("%q becomes %q within %d", s, got, limit)
		}
	})
}

// messages returns all of the project's message types.
func messages(t *testing.T) (all []protoreflect.MessageDescriptor) {
	t.Helper()
	protoregistry.GlobalFiles.RangeFiles(func(fd protoreflect.FileDescriptor) bool {
		for i := range fd.Messages().Len() {
			if m := fd.Messages().Get(i); strings.HasSuffix(string(m.ParentFile().Package()), ".v1") {
				all = append(all, m)
			}
		}
		return true
	})
	if len(all) < 50 {
		t.Fatalf("found only %d message types, want at least 50", len(all))
	}
	return all
}

// fill sets every string field in m, a few levels deep, and reports whether there was any.
func fill(m protoreflect.Message, s string, depth int) (any bool) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		fd := fields.Get(i)
		switch {
		case fd.IsMap():
			if fd.MapKey().Kind() == protoreflect.StringKind && fd.MapValue().Kind() == protoreflect.StringKind {
				m.Mutable(fd).Map().Set(protoreflect.ValueOfString(s).MapKey(), protoreflect.ValueOfString(s))
				any = true
			}
		case fd.Kind() == protoreflect.StringKind && fd.IsList():
			m.Mutable(fd).List().Append(protoreflect.ValueOfString(s))
			any = true
		case fd.Kind() == protoreflect.StringKind:
			m.Set(fd, protoreflect.ValueOfString(s))
			any = true
		case fd.Kind() == protoreflect.MessageKind && depth > 0 && fd.IsList():
			l := m.Mutable(fd).List()
			v := l.NewElement()
			any = fill(v.Message(), s, depth-1) || any
			l.Append(v)
		case fd.Kind() == protoreflect.MessageKind && depth > 0:
			any = fill(m.Mutable(fd).Message(), s, depth-1) || any
		}
	}
	return any
}

// TestEveryMessageMarshalsAfterCleaning checks that any message can be marshaled after cleaning.
func TestEveryMessageMarshalsAfterCleaning(t *testing.T) {
	for _, md := range messages(t) {
		m := dynamicpb.NewMessage(md)
		if !fill(m, "x\xff\x1b", 4) {
			continue
		}
		if _, err := proto.Marshal(m); err == nil {
			t.Errorf("precondition failed: %s marshals without cleaning", md.FullName())
		}
		if Check(m) == nil {
			t.Errorf("Check accepted %s, want an error", md.FullName())
		}
		CleanMessage(m)
		if _, err := proto.Marshal(m); err != nil {
			t.Errorf("%s cannot be sent: %v", md.FullName(), err)
		}
		if err := Check(m); err != nil {
			t.Errorf("Check rejects %s after cleaning: %v", md.FullName(), err)
		}
	}
}

func TestCleanMessageKeepsValidFields(t *testing.T) {
	got := &clusterpb.NodeDescription{
		Hostname: "n\x1b1", Labels: map[string]string{"a": "1", "b\x00": "2", "c": "\xff"}, Troubles: []string{"well", "\x07"},
		Resources: &clusterpb.Resources{NanoCpus: 5},
	}
	CleanMessage(got)
	want := &clusterpb.NodeDescription{
		Hostname: "n\ufffd1", Labels: map[string]string{"a": "1", "b\ufffd": "2", "c": "\ufffd"}, Troubles: []string{"well", "\ufffd"},
		Resources: &clusterpb.Resources{NanoCpus: 5},
	}
	if d := cmp.Diff(want, got, protocmp.Transform()); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	long := &dispatchpb.Peer{Id: strings.Repeat("é", MaxObserved)}
	CleanMessage(long)
	if len(long.GetId()) > MaxObserved || !utf8.ValidString(long.GetId()) {
		t.Errorf("the ID has %d bytes after cleaning, want valid UTF-8 within MaxObserved", len(long.GetId()))
	}
}

func TestCheck(t *testing.T) {
	container := func(c *clusterpb.ContainerSpec) proto.Message {
		return &clusterpb.ServiceSpec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{c}}}
	}
	tests := map[string]struct {
		m    proto.Message
		want string
	}{
		"valid":                             {container(&clusterpb.ContainerSpec{Env: []string{"A=\x1b[0m\nline"}}), ""},
		"NUL":                               {container(&clusterpb.ContainerSpec{Env: []string{"OK=1", "A=\x00"}}), `env "A=\x00": has a NUL character`},
		"invalid UTF-8 in a map key":        {&clusterpb.NodeSpec{Labels: map[string]string{"\xff": "1"}}, `labels "\xff": is not valid UTF-8`},
		"too long":                          {container(&clusterpb.ContainerSpec{Args: []string{strings.Repeat("x", MaxAsked+1)}}), `args "` + strings.Repeat("x", 64) + `"…: has 131073 bytes, at most 131072 are allowed`},
		"unknown enum value":                {&clusterpb.ServiceSpec{Ports: []*clusterpb.Port{{Mode: 77}}}, "mode 77: this version supports 0 to 2"},
		"negative enum value":               {&clusterpb.NodeSpec{Availability: -1}, "availability -1: this version supports 0 to 3"},
		"unknown field in a nested message": {container(withUnknown(&clusterpb.ContainerSpec{})), "ContainerSpec has 4 bytes of fields that are unknown to this version"},
		"unknown field at the top level":    {withUnknown(&clusterpb.NodeSpec{}), "NodeSpec has 4 bytes"},
		"duration out of range":             {&clusterpb.ServiceSpec{Update: &clusterpb.UpdateConfig{Delay: &durationpb.Duration{Seconds: 1 << 60}}}, "delay: "},
		"duration with mixed signs":         {&clusterpb.ServiceSpec{Update: &clusterpb.UpdateConfig{Delay: &durationpb.Duration{Seconds: 1, Nanos: -1}}}, "delay: "},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			err := Check(tt.m)
			switch {
			case tt.want == "" && err != nil:
				t.Errorf("unexpected error: %v", err)
			case tt.want != "" && (err == nil || !strings.HasPrefix(err.Error(), tt.want) || !errors.Is(err, errdefs.ErrInvalidArgument)):
				t.Errorf("%v, want %q", err, tt.want)
			}
		})
	}
}

// withUnknown adds an unknown field to m.
func withUnknown[M proto.Message](m M) M {
	m.ProtoReflect().SetUnknown(protoreflect.RawFields{0xf8, 0xff, 0x01, 0x01})
	return m
}

// TestCleanMessageDropsUnknownFields checks that unknown fields are dropped. Otherwise they would
// be stored with no size limit.
func TestCleanMessageDropsUnknownFields(t *testing.T) {
	m := withUnknown(&clusterpb.TaskStatus{
		Message: "on", Containers: []*clusterpb.ContainerStatus{withUnknown(&clusterpb.ContainerStatus{Pid: 7})},
		Health: withUnknown(&clusterpb.HealthStatus{FailingStreak: 1}),
	})
	CleanMessage(m)
	want := &clusterpb.TaskStatus{
		Message: "on", Containers: []*clusterpb.ContainerStatus{{Pid: 7}}, Health: &clusterpb.HealthStatus{FailingStreak: 1},
	}
	if !proto.Equal(m, want) {
		t.Errorf("left: %v", m)
	}
}

// TestCleanMessageDropsInvalidTimesAndEnums covers invalid timestamps, which cannot be converted to a
// time or to JSON, and unknown enum values.
func TestCleanMessageDropsInvalidTimesAndEnums(t *testing.T) {
	const later = 99 // an enum value from a later version
	m := &clusterpb.TaskStatus{
		State: clusterpb.TaskState_TASK_STATE_RUNNING, At: &timestamppb.Timestamp{Seconds: 1 << 62},
		HostPorts: []*clusterpb.Port{{Published: 80, Mode: later}},
		Health: &clusterpb.HealthStatus{State: later, Log: []*clusterpb.HealthResult{
			{Start: &timestamppb.Timestamp{Seconds: 5}, End: &timestamppb.Timestamp{Nanos: -1}},
		}},
	}
	CleanMessage(m)
	want := &clusterpb.TaskStatus{
		State:     clusterpb.TaskState_TASK_STATE_RUNNING,
		HostPorts: []*clusterpb.Port{{Published: 80}},
		Health:    &clusterpb.HealthStatus{Log: []*clusterpb.HealthResult{{Start: &timestamppb.Timestamp{Seconds: 5}}}},
	}
	if d := cmp.Diff(want, m, protocmp.Transform()); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	if err := Check(m); err != nil {
		t.Errorf("Check after cleaning = %v, want nil", err)
	}
}

func TestCheckLine(t *testing.T) {
	for s, ok := range map[string]bool{"": true, "größe": true, "a b": true, "a\nb": false, "a\tb": false, "\x1b": false, "\xff": false} {
		if err := CheckLine("label", s); (err == nil) != ok {
			t.Errorf("%q: %v", s, err)
		}
	}
}
