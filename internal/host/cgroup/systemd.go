package cgroup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"
)

// callTimeout is the timeout for a systemd job. runc uses the same value.
const callTimeout = 30 * time.Second

// units controls systemd's units.
type units interface {
	// start starts a transient slice.
	start(ctx context.Context, slice string) error
	// set changes the properties of units. The changes last until the units are removed or the host reboots.
	set(ctx context.Context, properties []dbus.Property, names ...string) error
	// stop stops a unit, and waits until its cgroup is removed.
	stop(ctx context.Context, name string) error
}

// bus implements units over D-Bus. Like runc, it connects for each operation. A connection that stayed open
// would receive a D-Bus signal for every systemd job on the host.
type bus struct{}

func (bus) start(ctx context.Context, slice string) error {
	return connected(ctx, "start "+slice, func(ctx context.Context, c *dbus.Conn) error {
		// The scope is ordered after its slice, so there is no need to wait for this job.
		_, err := c.StartTransientUnitContext(ctx, slice, "replace", []dbus.Property{property("MemoryAccounting", true)}, nil)
		return ignore(err, "UnitExists")
	})
}

func (bus) set(ctx context.Context, properties []dbus.Property, names ...string) error {
	return connected(ctx, "configure "+names[0], func(ctx context.Context, c *dbus.Conn) (err error) {
		for _, name := range names {
			err = errors.Join(err, c.SetUnitPropertiesContext(ctx, name, true, properties...))
		}
		return err
	})
}

func (bus) stop(ctx context.Context, name string) error {
	return connected(ctx, "stop "+name, func(ctx context.Context, c *dbus.Conn) error {
		done := make(chan string, 1)
		if _, err := c.StopUnitContext(ctx, name, "replace", done); err != nil {
			return ignore(err, "NoSuchUnit")
		}
		select {
		case <-done:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
}

func connected(ctx context.Context, operation string, do func(context.Context, *dbus.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	c, err := dbus.NewWithContext(ctx)
	if err != nil {
		return fmt.Errorf("%s: connect to systemd: %w", operation, err)
	}
	defer c.Close()
	if err := do(ctx, c); err != nil {
		return fmt.Errorf("%s: %w", operation, err)
	}
	return nil
}

// ignore returns nil if err is the systemd error with the given name.
func ignore(err error, name string) error {
	if e, ok := errors.AsType[godbus.Error](err); ok && e.Name == "org.freedesktop.systemd1."+name {
		return nil
	}
	return err
}

func property[T bool | uint64 | []deviceWeight](name string, value T) dbus.Property {
	return dbus.Property{Name: name, Value: godbus.MakeVariant(value)}
}
