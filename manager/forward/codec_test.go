package forward

import "testing"

type sharedParts [][]byte

func (p sharedParts) MarshalParts() ([][]byte, error) { return p, nil }

func TestCodecSendsSharedPartsWithoutCopying(t *testing.T) {
	parts := sharedParts{[]byte("ab"), nil, []byte("c")}
	data, err := Codec().Marshal(parts)
	if err != nil || string(data.Materialize()) != "abc" || &data[0].ReadOnlyData()[0] != &parts[0][0] {
		t.Errorf("got %q, %v; want the original parts", data.Materialize(), err)
	}
}
