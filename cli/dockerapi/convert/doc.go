// Package convert translates between the objects of the Engine API and muster's. It
// is pure: it makes no calls and changes none of its arguments.
//
// The Show functions return Docker's own types without the fields that proto/docker
// adds, because clients send back what they have read. The other functions turn
// Docker's requests into ours. Each field of a request is taken, refused by name
// (InvalidArgument), or left out with a warning; a test holds that for every field
// of Docker's types. Whether the values are valid is up to the managers.
package convert
