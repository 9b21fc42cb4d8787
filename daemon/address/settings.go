package address

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/atomicfile"
)

// Settings are the membership settings that a node persists.
type Settings struct {
	// Listen is the address of the control port.
	Listen netip.AddrPort `json:"listen"`
	// Advertise is the address at which other nodes reach the control port.
	Advertise netip.AddrPort `json:"advertise"`
	// DataPath is the local address of the tunnel endpoint.
	DataPath netip.Addr `json:"data_path"`
	// PublicDataPath is the address that 1:1 NAT translates DataPath to. It is zero without NAT.
	PublicDataPath netip.Addr `json:"public_data_path,omitzero"`
	// NoInbound marks a worker that other nodes reach only inside the WireGuard tunnels that it opens.
	NoInbound bool `json:"no_inbound,omitempty"`
	// Managers are the control addresses known when the node joined.
	Managers []string `json:"managers,omitempty"`
	// Copy marks this host as a copy of the node. It is set once another host has authenticated as this
	// node at the Advertise address.
	Copy bool `json:"copy,omitempty"`
}

// ListenHost returns the address to listen on, or "" for all addresses. It returns "" instead of the wildcard [::],
// because binding [::] fails on a kernel without IPv6 unless the caller uses net.Listen.
func (s Settings) ListenHost() string {
	if a := s.Listen.Addr(); !a.IsUnspecified() {
		return a.String()
	}
	return ""
}

// SettingsFile is the name of the file in the state directory that holds the settings.
const SettingsFile = "member.json"

// Load reads the settings in a state directory. DataLoss means that they are missing or damaged.
func Load(dir string) (Settings, error) {
	var s Settings
	data, err := os.ReadFile(filepath.Join(dir, SettingsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return s, fmt.Errorf("%s is missing: restore it, or remove the identity directory next to it and join again: %w",
			filepath.Join(dir, SettingsFile), errdefs.ErrDataLoss)
	}
	if err != nil {
		return s, fmt.Errorf("read member settings: %w", err)
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return s, fmt.Errorf("%s is damaged (%w): restore it, or remove it and the identity directory next to it and join again: %w",
			filepath.Join(dir, SettingsFile), err, errdefs.ErrDataLoss)
	}
	return s, nil
}

// Save writes the settings atomically.
func (s Settings) Save(dir string) error {
	data, err := json.MarshalIndent(s, "", "  ")
	if err == nil {
		err = atomicfile.Write(filepath.Join(dir, SettingsFile), data)
	}
	if err != nil {
		return fmt.Errorf("write member settings: %w", err)
	}
	return nil
}

// Remove removes the settings in a state directory, if there are any.
func Remove(dir string) error {
	err := os.Remove(filepath.Join(dir, SettingsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// ExplainListen adds a remedy to an error from opening the control port.
func (s Settings) ExplainListen(err error) error {
	if errors.Is(err, unix.EAFNOSUPPORT) {
		return fmt.Errorf("cannot listen on %s: this host has no IPv6: choose another address with --listen-addr: %w", s.Listen, errdefs.ErrFailedPrecondition)
	}
	return fmt.Errorf("cannot listen on %s (%w): free the port, or choose another with --listen-addr: %w", s.Listen, err, errdefs.ErrFailedPrecondition)
}
