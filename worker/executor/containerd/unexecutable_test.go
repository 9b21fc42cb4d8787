package containerd_test

import (
	"archive/tar"
	"bytes"
	"debug/elf"
	"encoding/binary"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/muster/muster/worker/images"
)

// TestUnexecutable checks that a failure to execute a binary is not confused with the exit code 255. The error must
// give the cause.
func TestUnexecutable(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("the binaries are built for amd64")
	}
	n := startNode(t)
	native, foreign := header(elf.EM_X86_64, "/lib/ld-nosuch.so"), header(elf.EM_AARCH64, "")
	tests := map[string]struct {
		script string // content of /x in the image
		want   string // "" if the script runs and itself exits with 255
	}{
		"for another machine":                  {"", `exec "/x": exec format error: it is for arm64, this node is amd64`},
		"its loader is missing":                {"", `exec "/x": its loader "/lib/ld-nosuch.so" is not in the image, or not executable`},
		"its interpreter is missing":           {"#!/no/such\n", `exec "/x": its interpreter "/no/such" is not in the image, or not executable`},
		"interpreter for another architecture": {"#!/y -e\n", `exec "/y": exec format error: it is for arm64`},
		"empty":                                {"", `exec "/x": exec format error: it is neither a binary nor a script`},
		"text":                                 {"echo hello\n", `exec "/x": exec format error: it is neither a binary nor a script`},
		"names no interpreter":                 {"#!\n", `exec "/x": exec format error: its first line specifies no interpreter`},
		"exits with 255":                       {"#!/bin/sh\nexit 255\n", ""},
	}
	for desc, tt := range tests {
		t.Run(desc, func(t *testing.T) {
			files := map[string]string{"x": tt.script, "y": string(foreign)}
			switch desc {
			case "for another machine":
				files["x"] = string(foreign)
			case "its loader is missing":
				files["x"] = string(native)
			}
			n.boxWith(t, files, func(c *v1.Config) { c.Entrypoint = []string{"/x"} })
			one := task(box, "")
			one.GetSpec().GetContainers()[0].Command, one.GetSpec().GetContainers()[0].Args = nil, nil
			n.run(t, one)
			exit, err := n.Wait(t.Context(), one.GetId())
			if err != nil || exit.Code != 255 || !strings.HasPrefix(exit.Reason, tt.want) || (tt.want == "") != (exit.Reason == "") {
				t.Errorf("Wait = %+v, %v, want %q", exit, err, tt.want)
			}
			if err := n.Remove(t.Context(), one.GetId()); err != nil {
				t.Error(err)
			}
		})
	}
}

// boxWith loads busybox with executable files in its root directory.
func (n *node) boxWith(t *testing.T, files map[string]string, change func(*v1.Config)) {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for file, content := range files {
		if err := w.WriteHeader(&tar.Header{Name: file, Mode: 0o755, Size: int64(len(content))}); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(w, content); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil })
	if err != nil {
		t.Fatal(err)
	}
	img, err := mutate.AppendLayers(busyboxImage(t, change), layer)
	if err != nil {
		t.Fatal(err)
	}
	var packed bytes.Buffer
	tag, err := name.NewTag(box)
	if err != nil {
		t.Fatal(err)
	}
	if err := tarball.Write(tag, img, &packed); err != nil {
		t.Fatal(err)
	}
	if _, err := n.images.Load(t.Context(), &packed, func(images.Progress) {}); err != nil {
		t.Fatal(err)
	}
}

// header returns the start of an ELF binary. The kernel rejects the binary without reading the rest.
func header(machine elf.Machine, loader string) []byte {
	h := elf.Header64{
		Type: uint16(elf.ET_EXEC), Machine: uint16(machine), Version: 1, Phoff: 64, Ehsize: 64, Phentsize: 56, Phnum: 1,
		Ident: [elf.EI_NIDENT]byte{0x7f, 'E', 'L', 'F', byte(elf.ELFCLASS64), byte(elf.ELFDATA2LSB), byte(elf.EV_CURRENT)},
	}
	var b bytes.Buffer
	_ = binary.Write(&b, binary.LittleEndian, h)
	_ = binary.Write(&b, binary.LittleEndian, elf.Prog64{
		Type: uint32(elf.PT_INTERP), Off: 120, Filesz: uint64(len(loader) + 1), Memsz: uint64(len(loader) + 1), Align: 1,
	})
	b.WriteString(loader + "\x00")
	return append(b.Bytes(), make([]byte, os.Getpagesize())...)
}
