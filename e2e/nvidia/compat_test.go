package nvidia

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	oci "github.com/opencontainers/runtime-spec/specs-go"
)

const compatDir = "/usr/local/cuda/compat"

// addCompat gives an image the libcuda of the other driver, where NVIDIA's images have theirs.
func (m *machine) addCompat(c *container) {
	root := filepath.Join(c.bundle, c.config.Root.Path)
	library := "libcuda.so." + m.other.Version
	noError(m.t, os.MkdirAll(root+"/usr/local/cuda-12/compat", 0o755))
	noError(m.t, os.Symlink("cuda-12", root+"/usr/local/cuda"))
	run(m.t, "cp", filepath.Join(m.other.LibraryDir, library), root+compatDir)
	noError(m.t, os.Symlink(library, root+compatDir+"/libcuda.so.1"))
}

// preferCompat also registers that library with the image's loader.
func (m *machine) preferCompat(c *container) {
	m.addCompat(c)
	root := filepath.Join(c.bundle, c.config.Root.Path)
	putFile(m.t, root+"/etc/ld.so.conf.d/00-cuda-compat.conf", "/usr/local/cuda-12/compat\n")
	run(m.t, "chroot", root, "/sbin/ldconfig")
}

func TestAnEmptyDirHidesTheLibcudaOfAnImage(t *testing.T) {
	overDouble(t, setup{gpus: 3, upgrade: true, mps: true}, func(t *testing.T, m *machine) {
		m.makeGeForce(2)
		n := m.startPluginWithMPS()
		underMPS := n.admit(gpuName(0), quarterOfCompute)
		dataCenter := n.admit(gpuName(1), nil)
		geForce := n.admit(gpuName(2), nil)
		imageIsNewer := m.other.Branch > m.Branch

		for p, want := range map[*pod]sight{underMPS: quarterOf(0), dataCenter: wholeGPU(1), geForce: wholeGPU(2)} {
			// Unless the image prefers its library, NVIDIA's hook decides.
			first := p.container(cudaProgram{image: m.addCompat}).output(t, "sh", "-c", "ldconfig -p | grep -m1 libcuda.so.1")
			if strings.Contains(first, "compat") != (p == dataCenter && imageIsNewer) {
				t.Errorf("with %s in the image, the container of %s loads %s", m.other.Version, want.uuid, first)
			}

			program := want.program(rootUser)
			program.setVariables = "LD_LIBRARY_PATH=" + compatDir
			program.image = func(c *container) {
				m.preferCompat(c)
				c.config.Mounts = append(c.config.Mounts, oci.Mount{Source: t.TempDir(), Destination: compatDir, Options: []string{"bind"}})
			}
			want.check(t, p.run(program))
		}
		dataCenter.run(cudaProgram{image: m.addCompat})

		// Without the remedy, the same image fails as the manual says.
		code := 803
		if imageIsNewer {
			code = 804
		}
		if got := geForce.container(cudaProgram{image: m.preferCompat}).output(t, "apportion", "check-pod"); !strings.Contains(got, fmt.Sprintf("(%d)", code)) {
			t.Errorf("the image's library gives %s, want error %d", got, code)
		}

		hanging := underMPS.start(cudaProgram{image: m.preferCompat})
		n.observe(20 * time.Second)
		if !isClosed(hanging.answered) {
			hanging.end(syscall.SIGKILL)
		} else if m.Branch < 555 || !strings.Contains(string(hanging.firstLine), `"code":803`) {
			t.Errorf("under MPS, the image's library answers %s", hanging.firstLine)
		}
	})
}
