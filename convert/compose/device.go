package compose

import (
	"path"
	"slices"
	"strings"

	"github.com/muster/muster/convert/compose/internal/hostpath"
	projectvolume "github.com/muster/muster/internal/volume/project"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// hostDevices returns the devices that a workload's tasks need at the deploy. It omits CDI names, which the scheduler
// checks.
func hostDevices(workload value) []value {
	if isIdle(workload) {
		return nil
	}
	return slices.DeleteFunc(containerItems(workload, "devices"), func(v value) bool { return !path.IsAbs(devicePath(v)) })
}

func devicePath(device value) string { return path.Clean(device.Get("source").Text()) }

// checkDevices reports the devices that no eligible node has. A device that the stack already uses may only be
// unplugged, so it does not block the deploy.
func checkDevices(p *project, hosts projectvolume.Hosts) {
	var missing []value
	var paths []string
	for _, workload := range p.Workloads() {
		for _, v := range hostDevices(workload) {
			switch at := devicePath(v); {
			case !hostpath.IsAbsent(at, constraintsOf(p, workload), hosts):
			case hasDeployedDevice(p, workload, at):
				v.Warnf("no node that can run the service has %s, so new tasks cannot start until you attach it or remove this entry", at)
			default:
				missing, paths = append(missing, v), append(paths, at)
			}
		}
	}
	if len(missing) > 0 {
		slices.Sort(paths)
		rejectTogether(missing, "no node that can run the service has "+strings.Join(slices.Compact(paths), ", ")+
			": remove each such entry, and the devices key if none is left, or attach the hardware to such a node")
	}
}

func hasDeployedDevice(p *project, workload value, at string) bool {
	hasDevice := func(c *clusterpb.ContainerSpec) bool {
		return slices.ContainsFunc(c.GetDevices(), func(d *clusterpb.Device) bool { return path.Clean(d.GetPath()) == at })
	}
	return slices.ContainsFunc(p.deployedSpec(workload).GetTask().GetContainers(), hasDevice)
}
