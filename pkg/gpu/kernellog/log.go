// Package kernellog finds the NVIDIA driver's Xid errors in the kernel's log. The kernel keeps the errors
// that occur while nobody listens to NVML, and the driver writes some only there, such as 119 and 140.
//
// The package does not know what an error means, or which errors an earlier process has counted.
package kernellog

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Log is what has been read of this boot's log. The kernel numbers its lines, beginning with 0.
type Log struct {
	// Readable is false for a log that was not read. Problem says why, unless none was wanted.
	Readable bool
	Problem  string
	// XIDs has the newest line of each error since the kernel module was loaded, the oldest first.
	XIDs []XID
	// Next is the number of a line that follows all XIDs, and up to which the log has been read.
	Next uint64
	// CompleteFrom is the number of the first line after those that the kernel has overwritten before they
	// were read. It is 0 if no line is missing since the kernel module was loaded.
	CompleteFrom uint64
}

// XID is a line with an Xid error.
type XID struct {
	Line uint64
	// Slot is the GPU's PCI address without its function, such as "0000:18:00".
	Slot string
	Code int
	// GPUInstance is the ID of the affected GPU instance, or [WholeGPU].
	GPUInstance int
}

// WholeGPU stands for no GPU instance.
const WholeGPU = -1

// IsOf reports whether the error concerns the GPU with a PCI address.
func (x XID) IsOf(address string) bool { return strings.HasPrefix(address, x.Slot+".") }

// mostLag is how many lines [Log.Next] may be behind. Each change of it is saved, so it does not follow every
// line of other programs. Even a small log holds many times as much.
const mostLag = 100

// These match the text of a line. Some lines of the kernel begin with the name of a process, which any user
// can choose. Such a name has at most 15 characters, so it cannot imitate either.
var xidText = regexp.MustCompile(`^NVRM: Xid \(PCI:([0-9a-f]+:[0-9a-f]{2}:[0-9a-f]{2})(?: GPU-I:(\d{1,4}))?[^)]*\): (\d{1,6}),`)

const loadText = "NVRM: loading NVIDIA "

// parser builds a Log from the lines of /dev/kmsg, whose format is in the kernel's
// Documentation/ABI/testing/dev-kmsg.
type parser struct {
	Log
	// expected is the number of the next line.
	expected uint64
}

// add takes a line, and reports whether it has an error that the log did not have yet.
func (p *parser) add(line string) (isNew bool) {
	header, text, _ := strings.Cut(line, ";")
	fields := strings.Split(header, ",")
	if strings.HasPrefix(line, " ") || len(fields) < 2 {
		return false // It has details of the previous line.
	}
	number, err := strconv.ParseUint(fields[1], 10, 64)
	if err != nil {
		return false
	}

	if number > p.expected {
		p.CompleteFrom = number
	}
	p.expected = number + 1
	if p.expected >= p.Next+mostLag {
		p.Next = p.expected
	}

	// Only the kernel can write a line with the facility 0, whose priorities are 0 to 7.
	if priority, err := strconv.Atoi(fields[0]); err != nil || priority > 7 {
		return false
	}
	if strings.HasPrefix(text, loadText) {
		// Loading the module has reset all GPUs.
		p.XIDs = nil
		p.CompleteFrom = 0
	}
	if match := xidText.FindStringSubmatch(text); match != nil {
		return p.addXID(number, match)
	}
	return false
}

func (p *parser) addXID(number uint64, match []string) (isNew bool) {
	xid := XID{Line: number, Slot: match[1], GPUInstance: WholeGPU}
	xid.Code, _ = strconv.Atoi(match[3]) // The pattern allows only short numbers.
	if instance, err := strconv.Atoi(match[2]); err == nil {
		xid.GPUInstance = instance
	}

	before := len(p.XIDs)
	p.XIDs = slices.DeleteFunc(p.XIDs, func(x XID) bool {
		return x.Slot == xid.Slot && x.Code == xid.Code && x.GPUInstance == xid.GPUInstance
	})
	p.XIDs = append(p.XIDs, xid)
	p.Next = p.expected
	return len(p.XIDs) > before
}
