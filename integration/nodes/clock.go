package nodes

import (
	"bytes"
	"debug/elf"
	"debug/gosym"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// SkewClock restarts the node's daemon with its wall clock ahead by the given duration, in whole
// seconds. It returns errors.ErrUnsupported on architectures other than amd64.
//
// A kernel has one wall clock, which time namespaces do not affect, and libfaketime does not work
// on a binary without libc. Instead, the node runs a patched copy of the binary in which the Go
// runtime adds the offset to the kernel's time. muster's own code is unchanged.
func SkewClock(n *Node, by time.Duration) error {
	skewed := filepath.Join(n.Dir, "muster")
	if err := WriteSkewed(skewed+".new", filepath.Join(n.rack.config.Bin, "muster"), by); err != nil {
		return err
	}
	n.Stop()
	if err := os.Rename(skewed+".new", skewed); err != nil {
		return err
	}
	n.program = skewed
	return n.start()
}

// WriteSkewed writes to path the copy of a Go binary that [SkewClock] describes. The clock offset is limited to 68
// years in either direction.
func WriteSkewed(path, original string, by time.Duration) error {
	program, err := os.ReadFile(original)
	if err != nil {
		return err
	}
	now, err := machineCode(program, "time.now")
	if err != nil {
		return err
	}
	// time.now returns the seconds in AX (runtime/time_linux_amd64.s). The only code after its RET is the
	// fallback for kernels without a vDSO, so the patch can overwrite that code.
	ret := []byte{0x5d, 0xc3} // POPQ BP; RET
	if bytes.Count(now, ret) != 1 {
		return errors.New("time.now of this version of Go does not have exactly one return")
	}
	add := binary.LittleEndian.AppendUint32([]byte{0x48, 0x05}, uint32(by/time.Second)) // ADDQ $by, AX
	copy(now[bytes.Index(now, ret):], append(add, ret...))
	return writeProgram(path, program)
}

// writeProgram blocks forks by parallel tests while it writes. If a child inherited the open file, running the binary
// would fail with "text file busy".
func writeProgram(path string, program []byte) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, program, 0o755)
}

// machineCode returns the bytes of a function in a Go binary, stripped or not.
func machineCode(program []byte, function string) ([]byte, error) {
	file, err := elf.NewFile(bytes.NewReader(program))
	if err != nil {
		return nil, err
	}
	if file.Machine != elf.EM_X86_64 {
		return nil, fmt.Errorf("machine code of %s: %w", file.Machine, errors.ErrUnsupported)
	}
	text := file.Section(".text")
	lines, err := file.Section(".gopclntab").Data()
	if err != nil {
		return nil, err
	}
	table, err := gosym.NewTable(nil, gosym.NewLineTable(lines, text.Offset))
	if err != nil {
		return nil, err
	}
	f := table.LookupFunc(function)
	if f == nil {
		return nil, fmt.Errorf("the binary has no function %s", function)
	}
	return program[f.Entry:f.End], nil
}
