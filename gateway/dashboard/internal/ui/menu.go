package ui

import "strings"

// MenuGroup is a group of sections in the navigation.
type MenuGroup struct {
	Name  string
	Items []MenuItem
}

// MenuItem links to a section. Pressing g and then Key opens it.
type MenuItem struct {
	Link
	Key string
}

var menu = []MenuGroup{
	{"", []MenuItem{{Link{Text: "Overview", Path: "/"}, "o"}}},
	{"Workloads", []MenuItem{item("Stacks", "t"), item("Services", "s"), item("Jobs", "j"), item("Containers", "c")}},
	{"Networking", []MenuItem{item("Routes", "r"), item("Networks", "w")}},
	{"Data", []MenuItem{item("Volumes", "v"), item("Secrets", "x"), item("Configs", "f"), item("Images", "i")}},
	{"Cluster", []MenuItem{item("Nodes", "n"), item("Health", "h"), item("Timeline", "l"), item("Events", "e"), item("Backups", "b")}},
	{"Access", []MenuItem{item("Users", "u"), item("Audit", "a"), item("Account", "m")}},
}

func item(section, key string) MenuItem {
	return MenuItem{Link{Text: section, Path: "/" + strings.ToLower(section)}, key}
}

// Menu returns the sections that the session may open.
func (p *Page) Menu() (groups []MenuGroup) {
	for _, g := range menu {
		allowed := MenuGroup{Name: g.Name}
		for _, it := range g.Items {
			if p.Allows("GET", it.Path) {
				it.Current = it.Text == p.Subject.Section
				allowed.Items = append(allowed.Items, it)
			}
		}
		if len(allowed.Items) > 0 {
			groups = append(groups, allowed)
		}
	}
	return groups
}

// Sections returns the items of Menu without their groups.
func (p *Page) Sections() (all []Link) {
	for _, g := range p.Menu() {
		for _, it := range g.Items {
			all = append(all, it.Link)
		}
	}
	return all
}
