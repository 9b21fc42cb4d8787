package kernel

import "github.com/mdlayher/netlink"

// Attribute returns the value of an attribute that follows a header of the given size, or nil if it
// is missing.
func Attribute(data []byte, header int, typ uint16) []byte {
	if len(data) < header {
		return nil
	}
	list, err := netlink.UnmarshalAttributes(data[header:])
	if err != nil {
		return nil
	}
	for _, a := range list {
		if a.Type == typ {
			return a.Data
		}
	}
	return nil
}
