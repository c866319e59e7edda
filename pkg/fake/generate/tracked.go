package main

import (
	"bytes"
	"fmt"
	"go/format"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// trackedHandles are the handles that package nvmlcalls wraps.
var trackedHandles = []reflect.Type{reflect.TypeFor[nvml.Device](), reflect.TypeFor[nvml.GpuInstance](), reflect.TypeFor[nvml.ComputeInstance]()}

// trackedByHand are the methods that package nvmlcalls has itself.
var trackedByHand = []string{
	"Init", "InitWithFlags", "Shutdown", "DeviceGetHandleByIndex", "DeviceGetHandleByUUID", "DeviceGetHandleByPciBusId", "SystemGetProcessName",
	"GetUUID", "GetFieldValues", "GpmSampleGet", "GpmMigSampleGet", "GetProcessUtilization", "EventSetCreate", "RegisterEvents", "DeviceQueryDrainState",
}

// readName matches the methods that change nothing.
var readName = regexp.MustCompile(`^(Device|System|Gpm)?(Get|Is|Query)[A-Z]`)

// generateTracked makes the methods of package nvmlcalls. It leaves out the library's functions of a
// handle, which call the handle's method, and the calls about vGPUs, which Apportion never makes.
func generateTracked() ([]byte, error) {
	var out bytes.Buffer
	out.WriteString(notice + "//go:build linux && cgo\n\npackage nvmlcalls\n\nimport (\n\"github.com/NVIDIA/go-nvml/pkg/nvml\"\n\n\"apportion.dev/apportion/pkg/gpu/inventory\"\n)\n")

	for i, typ := range append(slices.Clone(trackedHandles), reflect.TypeFor[nvml.Interface]()) {
		receiver := []string{"device", "gpuInstance", "computeInstance", "library"}[i]
		for m := range typ.Methods() {
			s := signatureOf(m)
			ofHandle := receiver == "library" && s.handle != nil && s.handle.Kind() == reflect.Interface
			if !s.code || slices.Contains(trackedByHand, s.name) || ofHandle || strings.Contains(s.name, "Vgpu") {
				continue
			}
			call := fmt.Sprintf("h.%s.%s(%s)", typ.Name(), s.name, strings.Join(s.arguments, ", "))
			body, abandonable := readBody(m, call)
			if !abandonable {
				body = fmt.Sprintf("defer h.end(h.begin(%q), &ret); %s", s.name, returnWrapped(call, m.Type.Out(0)))
			}
			s.declare(&out, "h "+receiver, body)
		}
	}
	return format.Source(out.Bytes())
}

// readBody is the body of a read that can be abandoned, because it shares no memory with its caller.
func readBody(m reflect.Method, call string) (body string, abandonable bool) {
	for i := range m.Type.NumIn() {
		switch in := m.Type.In(i); {
		case in.Kind() == reflect.Pointer && strings.HasSuffix(in.Elem().Name(), "ProfileInfo"):
			body += fmt.Sprintf("if a%d != nil { a%[1]d = new(*a%[1]d) }; ", i)
		case in.Kind() == reflect.Pointer || in.Kind() == reflect.Slice:
			return "", false
		}
	}

	var results strings.Builder
	for i := range m.Type.NumOut() - 1 {
		body += fmt.Sprintf("var v%d %s; ", i, m.Type.Out(i))
		results.WriteString(fmt.Sprintf("v%d, ", i))
	}
	body += fmt.Sprintf("code := h.read(%q, func() (ret nvml.Return) { %sret = %s; return ret }); ", m.Name, results.String(), call)
	body += fmt.Sprintf("if code == inventory.NoAnswer { return %scode }; ", strings.ReplaceAll(results.String(), "v", "r"))
	return body + returnWrapped(results.String()+"code", m.Type.Out(0)), readName.MatchString(m.Name)
}

// returnWrapped returns the results of a call, with the handles in its first result wrapped.
func returnWrapped(call string, first reflect.Type) string {
	switch {
	case slices.Contains(trackedHandles, first):
		return fmt.Sprintf("r0, ret = %s; return h.wrap%s(r0), ret", call, first.Name())
	case first.Kind() == reflect.Slice && slices.Contains(trackedHandles, first.Elem()):
		return fmt.Sprintf("r0, ret = %s; for i := range r0 { r0[i] = h.wrap%s(r0[i]) }; return r0, ret", call, first.Elem().Name())
	}
	return "return " + call
}
