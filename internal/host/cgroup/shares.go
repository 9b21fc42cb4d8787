package cgroup

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"
)

// defaultWeight is the default of cpu.weight, io.weight and io.bfq.weight.
const defaultWeight = 100

// shares are the settings with which a cgroup competes with its siblings, in systemd's units.
type shares struct {
	memoryLow, cpuWeight, ioWeight uint64
	devices                        []deviceWeight
}

// deviceWeight is an element of the property IODeviceWeight.
type deviceWeight struct {
	Path   string
	Weight uint64
}

// readShares reads the shares of a cgroup. If a controller is missing, its shares get their default values.
func readShares(dir string) shares {
	s := shares{memoryLow: memoryLow(dir), cpuWeight: number(read(dir, "cpu.weight"), defaultWeight), ioWeight: defaultWeight}
	weights := read(dir, "io.bfq.weight") // runc prefers this file
	isBFQ := weights != ""
	if !isBFQ {
		weights = read(dir, "io.weight")
	}
	for line := range strings.Lines(weights) {
		device, value, _ := strings.Cut(line, " ")
		weight := number(value, defaultWeight)
		if isBFQ && weight > defaultWeight {
			// Convert the weight back to systemd's units. systemd maps its range 100–10,000 onto BFQ's range 100–1,000.
			weight = defaultWeight + (weight-defaultWeight)*11
		}
		if device == "default" {
			s.ioWeight = weight
		} else {
			s.devices = append(s.devices, deviceWeight{"/dev/block/" + device, weight})
		}
	}
	return s
}

func (s shares) equal(o shares) bool {
	return s.memoryLow == o.memoryLow && s.cpuWeight == o.cpuWeight && s.ioWeight == o.ioWeight && slices.Equal(s.devices, o.devices)
}

func (s shares) properties() []dbus.Property {
	return []dbus.Property{
		property("MemoryLow", s.memoryLow), property("CPUWeight", s.cpuWeight),
		property("IOWeight", s.ioWeight), property("IODeviceWeight", s.devices),
	}
}

func memoryLow(dir string) uint64 { return number(read(dir, "memory.low"), 0) }

func read(dir, file string) string {
	raw, _ := os.ReadFile(filepath.Join(dir, file))
	return string(raw)
}

func number(text string, otherwise uint64) uint64 {
	n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return otherwise
	}
	return n
}
