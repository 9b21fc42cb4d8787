package executortest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/volume/archive"
	"github.com/muster/muster/proto/id"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/worker/executor"
)

// Inside provides access to the containers of a Fake. Each container has a directory for its files,
// no open ports, and the commands echo, hostname, stty, cat and sh.
type Inside struct {
	Fake *Fake
	// Dir holds the containers' files.
	Dir string
}

var _ executor.Inside = Inside{}

// Freeze implements executor.Freezer. A frozen container fails its checks and ignores its
// stop signal.
func (in Inside) Freeze(_ context.Context, container string) error {
	p, err := in.Fake.process(container)
	if err == nil {
		p.frozen.Store(true)
	}
	return err
}

// Thaw implements executor.Freezer.
func (in Inside) Thaw(_ context.Context, container string) error {
	if p, err := in.Fake.process(container); err == nil {
		p.frozen.Store(false)
	}
	return nil
}

// Sweep implements executor.Inside.
func (Inside) Sweep(context.Context, func(string) bool) error { return nil }

// Kill implements executor.Inside. Every signal except SIGHUP terminates the process.
func (in Inside) Kill(_ context.Context, container string, sig syscall.Signal) error {
	if sig != syscall.SIGHUP {
		in.Fake.End(container, executor.Exit{Code: 128 + int32(sig)})
	}
	return nil
}

// Resize implements executor.Inside.
func (Inside) Resize(context.Context, string, *insidepb.Size) error { return nil }

// Root implements executor.Inside. At first there are only /etc and /tmp.
func (in Inside) Root(_ context.Context, container string) (archive.Root, error) {
	for _, name := range []string{"etc", "tmp"} {
		if err := os.MkdirAll(filepath.Join(in.Dir, container, name), 0o755); err != nil {
			return archive.Root{}, err
		}
	}
	dir, err := os.Open(filepath.Join(in.Dir, container))
	return archive.Root{Dir: dir}, err
}

// Dial implements executor.Inside.
func (Inside) Dial(context.Context, string, string) (executor.Conn, error) {
	return nil, syscall.ECONNREFUSED
}

// Processes implements executor.Inside.
func (Inside) Processes(context.Context, string) (*insidepb.ListProcessesResponse, error) {
	return &insidepb.ListProcessesResponse{Processes: []*insidepb.Process{
		{Pid: 1, NodePid: 4242, User: "root", State: "S", StartedAt: timestamppb.Now(), ResidentBytes: 8 << 20, Command: "server"},
	}}, nil
}

// Open implements executor.Inside. A container's main process is a shell.
func (in Inside) Open(_ context.Context, _ string, start *insidepb.Start, _ func(string)) (executor.Process, error) {
	cmd := start.GetExec().GetCommand()
	if cmd == nil {
		cmd = start.GetDebug().GetCommand()
	}
	s := &shell{host: id.Short(start.GetContainerId()), tty: cmd.GetTty()}
	s.in, s.PipeWriter = io.Pipe()
	s.size.Store(start.GetSize())
	if !start.GetStdin() {
		_ = s.PipeWriter.Close()
	}
	args := cmd.GetArgs()
	if slices.Equal(args, []string{oneoff.Command}) {
		p, err := in.Fake.process(start.GetContainerId())
		if err != nil {
			return nil, err
		}
		args = p.args
	}
	program, rest, _ := strings.Cut(strings.Join(args, " "), " ")
	s.program = program
	switch path.Base(program) {
	case ".", "sh":
		if strings.HasPrefix(rest, "-c echo") || strings.HasPrefix(rest, "-c exit") {
			s.line = strings.TrimPrefix(rest, "-c ")
		}
	case "echo", "hostname", "stty", "cat":
		s.line = program + " " + rest
	default:
		return nil, &executor.NotExecuted{Reason: strconv.Quote(program) + ": executable file not found in $PATH", Missing: true}
	}
	return s, nil
}

// shell is a fake shell. It runs the command in its line field or, if that is empty, each line of its
// input.
type shell struct {
	*io.PipeWriter
	in         *io.PipeReader
	host, line string
	program    string
	tty        bool
	size       atomic.Pointer[insidepb.Size]
	code       atomic.Int32
}

// Program returns the first word of the command.
func (s *shell) Program() string { return s.program }

func (s *shell) CloseStdin(context.Context) error { return s.PipeWriter.Close() }

func (s *shell) Close(context.Context) error { return s.in.Close() }

func (s *shell) Resize(_ context.Context, size *insidepb.Size) error {
	s.size.Store(size)
	return nil
}

func (s *shell) Signal(_ context.Context, sig syscall.Signal) error {
	s.code.Store(128 + int32(sig))
	return s.in.Close()
}

func (s *shell) Wait(ctx context.Context, out executor.Output) (int32, error) {
	defer context.AfterFunc(ctx, func() { _ = s.Signal(ctx, syscall.SIGHUP) })()
	write, echo := func(text string) { out.Stdout([]byte(text)) }, func(string) {}
	if s.tty {
		write = func(text string) { out.Stdout([]byte(strings.ReplaceAll(text, "\n", "\r\n"))) }
		echo = write
	}
	if s.line != "" {
		s.execute(s.line, write)
		return s.code.Load(), nil
	}
	echo("# ")
	for keys := bufio.NewReader(s.in); ; {
		key, _, err := keys.ReadRune()
		if err != nil {
			return s.code.Load(), nil
		}
		if key != '\r' && key != '\n' {
			s.line += string(key)
			echo(string(key))
			continue
		}
		if echo("\n"); s.execute(s.line, write) {
			return s.code.Load(), nil
		}
		s.line = ""
		echo("# ")
	}
}

func (s *shell) execute(line string, write func(string)) (exit bool) {
	switch program, rest, _ := strings.Cut(line, " "); program {
	case "":
	case "echo":
		write(rest + "\n")
	case "hostname":
		write(s.host + "\n")
	case "stty":
		write(fmt.Sprintln(s.size.Load().GetRows(), s.size.Load().GetColumns()))
	case "cat":
		all, _ := io.ReadAll(s.in)
		write(string(all))
	case "exit":
		code, _ := strconv.Atoi(rest)
		s.code.Store(int32(code))
		return true
	default:
		write("sh: " + program + ": not found\n")
	}
	return false
}
