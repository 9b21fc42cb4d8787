package netstate

import "fmt"

func (d Device) String() string {
	if d == (Device{}) {
		return "missing"
	}
	line := fmt.Sprintf("vni %d port %d local %s mac %s mtu %d group %d up %t", d.VNI, d.Port, d.Local, d.MAC, d.MTU, d.Group, d.Up)
	if d.NoARP {
		line += " arp off"
	}
	if d.HasMaster {
		line += " and has a master"
	}
	return line
}

func (a Addr) String() string { return fmt.Sprintf("%s on %s", a.Addr, a.Dev) }

func (n Neighbor) String() string { return fmt.Sprintf("%s at %s on %s", n.IP, n.MAC, n.Dev) }

func (f FDBEntry) String() string { return fmt.Sprintf("%s to %s on %s", f.MAC, f.To, f.Dev) }

func (r Route) String() string {
	if !r.Via.IsValid() {
		return fmt.Sprintf("%s unreachable", r.Dst)
	}
	text := fmt.Sprintf("%s via %s on %s table %d", r.Dst, r.Via, r.Dev, r.Table)
	if r.MTU > 0 {
		text += fmt.Sprint(" mtu ", r.MTU)
	}
	return text
}

func (p Rule) String() string {
	fam := "ip"
	if p.V6 {
		fam = "ip6"
	}
	not := ""
	if p.Invert {
		not = "not "
	}
	switch {
	case p.To.IsValid():
		return fmt.Sprintf("%s priority %d to %s table %d", fam, p.Priority, p.To, p.Table)
	case p.Table != 0:
		return fmt.Sprintf("%s priority %d %smark %#x/%#x table %d", fam, p.Priority, not, p.Mark, p.Mask, p.Table)
	case p.GoTo != 0:
		return fmt.Sprintf("%s priority %d %smark %#x/%#x goto %d", fam, p.Priority, not, p.Mark, p.Mask, p.GoTo)
	}
	return fmt.Sprintf("%s priority %d nop", fam, p.Priority)
}
