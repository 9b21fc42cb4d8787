package logdriver

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/muster/muster/internal/duration"
)

const (
	minSize  = 16 << 10 // a smaller max-size is rounded up; a line shorter than this is never cut
	maxSize  = 1 << 50
	maxFiles = 1000
)

// facilities lists the syslog facilities in numeric order (RFC 5424, 6.2.1).
const facilities = "kern user mail daemon auth syslog lpr news uucp cron authpriv ftp ntp audit alert clock " +
	"local0 local1 local2 local3 local4 local5 local6 local7"

// option stores a value, or returns an error that describes the allowed values.
type option func(value string) error

// options returns the driver's options. Each sets its field of c.
func (c *Config) options() map[string]option {
	all := map[string]option{
		"max-size":        into(&c.MaxSize, parseSize),
		"max-file":        into(&c.MaxFiles, parseFiles),
		TagOption:         func(string) error { return nil }, // validated with the complete spec
		"labels":          into(&c.Labels.names, parseList),
		"labels-regex":    into(&c.Labels.pattern, regexp.Compile),
		"env":             into(&c.Env.names, parseList),
		"env-regex":       into(&c.Env.pattern, regexp.Compile),
		"max-buffer-size": checkBufferSize,
		"mode":            fixedOption("non-blocking"),
	}
	switch c.Name {
	case None:
		return nil
	case JSONFile:
		all["compress"] = into(&c.Compress, parseBool)
	case Syslog:
		all["syslog-address"] = into(&c.Address, parseSyslogAddress)
		all["syslog-facility"] = into(&c.Facility, parseFacility)
		all["syslog-format"] = into(&c.Format, parseFormat)
		c.addTLSOptions(all)
	case Fluentd:
		all["fluentd-address"] = into(&c.Address, parseFluentdAddress)
		all["fluentd-async"] = fixedOption("true")
		all["fluentd-request-ack"] = into(&c.RequestAck, parseBool)
		all["fluentd-sub-second-precision"] = into(&c.SubSecond, parseBool)
		all["fluentd-retry-wait"] = into(&c.RetryWait, parseDuration)
		all["fluentd-write-timeout"] = into(&c.Timeout, parseDuration)
		c.addTLSOptions(all)
	case OTLP:
		all[endpointOption] = into(&c.Address, parseEndpoint)
		all[headersOption] = into(&c.Headers, parseHeaders)
		all["otlp-timeout"] = into(&c.Timeout, parseDuration)
		all["compress"] = into(&c.Compress, parseBool)
		c.addTLSOptions(all)
	}
	return all
}

func (c *Config) addTLSOptions(all map[string]option) {
	all[c.Name+"-tls-ca-cert"] = into(&c.TLS.CAFile, parsePath)
	all[c.Name+"-tls-cert"] = into(&c.TLS.CertFile, parsePath)
	all[c.Name+"-tls-key"] = into(&c.TLS.KeyFile, parsePath)
	all[c.Name+"-tls-skip-verify"] = into(&c.TLS.SkipVerify, parseBool)
}

func into[T any](field *T, parse func(string) (T, error)) option {
	return func(s string) (err error) {
		*field, err = parse(s)
		return err
	}
}

// fixedOption returns an option for a Docker setting that muster cannot change. It accepts only the value
// that matches muster's behavior.
func fixedOption(only string) option {
	return func(s string) error {
		if s != only {
			return fmt.Errorf("use %s; no log driver ever blocks a task", only)
		}
		return nil
	}
}

// checkBufferSize validates Docker's max-buffer-size option, which limits the memory for buffered lines in non-blocking
// mode. Every valid size is accepted, because muster buffers lines on disk and so never exceeds the limit.
func checkBufferSize(s string) error {
	if _, err := units.RAMInBytes(s); err != nil {
		return errors.New("use a size such as 4m")
	}
	return nil
}

func parseSize(s string) (int64, error) {
	n, err := units.RAMInBytes(s)
	if err != nil || n < 1 || n > maxSize {
		return 0, errors.New("use a positive size, such as 10m")
	}
	return max(n, minSize), nil
}

func parseFiles(s string) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 || n > maxFiles {
		return 0, fmt.Errorf("use 1 to %d", maxFiles)
	}
	return n, nil
}

func parseList(s string) ([]string, error) {
	if strings.Contains(s, "=") {
		return nil, errors.New("use names without values, separated by commas")
	}
	return strings.FieldsFunc(s, func(r rune) bool { return r == ',' || r == ' ' }), nil
}

func parseBool(s string) (bool, error) {
	b, err := strconv.ParseBool(s)
	if err != nil {
		return false, errors.New("use true or false")
	}
	return b, nil
}

func parseDuration(s string) (time.Duration, error) {
	d, err := duration.Parse(s)
	if err != nil || d < 10*time.Millisecond || d > 10*time.Minute {
		return 0, errors.New("use a duration from 10ms to 10m")
	}
	return d, nil
}

func parsePath(s string) (string, error) {
	if !path.IsAbs(s) {
		return "", errors.New("use the absolute path of a file on the nodes")
	}
	return s, nil
}

func parseFacility(s string) (int, error) {
	for n, name := range strings.Fields(facilities) {
		if s == name || s == strconv.Itoa(n) {
			return n, nil
		}
	}
	return 0, errors.New("use 0 to 23 or one of " + facilities)
}

func parseFormat(s string) (string, error) {
	if formats := []string{RFC3164, RFC5424, RFC5424Micro}; !slices.Contains(formats, s) {
		return "", errors.New("use " + strings.Join(formats, ", "))
	}
	return s, nil
}
