// Package docker converts objects to the JSON format of the Docker Engine API, using Docker's own types. muster's
// extensions are additional fields in types that embed Docker's. Docker clients ignore these fields, and templates
// can use them like any other field. If a Docker type contains one of the extended types, the outer type is
// redeclared here, with Docker's field order.
package docker
