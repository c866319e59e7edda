package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"apportion.dev/apportion/internal/testing/moduleproxy"
)

// checkGet does what a user of each Karpenter module does, outside the checkout: "go get" at HEAD,
// then the module's example as a test. It does so without a tag, and with HEAD tagged.
func checkGet(ctx context.Context, dir string) ([]string, error) {
	modules := []string{"pkg/plan/catalog/karpenter", "pkg/catalog/karpenter"}
	for _, m := range modules {
		if _, err := output(ctx, m, nil, "go", "mod", "download"); err != nil {
			return nil, err
		}
	}
	proxy := filepath.Join(dir, "proxy")
	env, err := moduleproxy.Env(ctx, proxy)
	if err != nil {
		return nil, err
	}
	var broken []string
	for _, tag := range []string{"", "v0.999.0"} {
		version, err := moduleproxy.Write(ctx, proxy, "HEAD", tag)
		if err != nil {
			return nil, err
		}
		for _, m := range modules {
			if err := use(ctx, dir, env, m, version); err != nil {
				broken = append(broken, fmt.Sprintf("%s at %s: %v", m, version, err))
			}
		}
	}
	return broken, nil
}

// use gets the latest version of a module into a new one below dir, and runs its example there.
func use(ctx context.Context, dir string, env []string, m, version string) error {
	user, err := os.MkdirTemp(dir, "user")
	if err != nil {
		return err
	}
	example, err := os.ReadFile(filepath.Join(m, "example_test.go"))
	if err != nil {
		return err
	}
	err = errors.Join(
		os.WriteFile(filepath.Join(user, "go.mod"), []byte("module example.com/provider\n"), 0o644),
		os.WriteFile(filepath.Join(user, "example_test.go"), example, 0o644))
	if err != nil {
		return err
	}
	if _, err := output(ctx, user, env, "go", "get", module+"/"+m); err != nil {
		return err
	}
	got, err := output(ctx, user, env, "go", "list", "-m", "-f", "{{.Version}}", module+"/"+m)
	if err != nil {
		return err
	}
	if got = strings.TrimSpace(got); got != version {
		return fmt.Errorf("go get chose %s", got)
	}
	// -mod=mod adds what only the example imports, as "go mod tidy" would.
	_, err = output(ctx, user, env, "go", "test", "-mod=mod", "-trimpath", "-vet=off", ".")
	return err
}
