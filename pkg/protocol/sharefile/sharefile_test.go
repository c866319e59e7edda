package sharefile

import (
	"testing"
	"testing/fstest"
)

func TestALimitIsTheSumOfADevicesShares(t *testing.T) {
	root := fstest.MapFS{
		"etc/apportion-share/shares/GPU-a/1":    {Data: []byte("3000\n")},
		"etc/apportion-share/shares/GPU-a/2":    {Data: []byte("500\n")},
		"etc/apportion-share/shares/GPU-b.07/3": {Data: []byte("40\n")},
		"etc/apportion-share/shares/GPU-c/4":    {Data: []byte("much\n")},
	}
	for _, test := range []struct {
		gpu      string
		instance *int
		want     int64
		fails    bool
	}{
		{gpu: "GPU-a", want: 3500},
		{gpu: "GPU-b", instance: new(7), want: 40},
		{gpu: "GPU-b", instance: new(8)},
		{gpu: "GPU-b"},
		{gpu: "GPU-c", fails: true},
	} {
		got, err := Limit(root, test.gpu, test.instance)
		if got != test.want || (err != nil) != test.fails {
			t.Errorf("%s: got %d and %v, want %d", DeviceDir(test.gpu, test.instance), got, err, test.want)
		}
	}
}

func TestWhichVolumesCollide(t *testing.T) {
	for mountPath, want := range map[string]bool{
		"/etc": true, "/etc/": true, "etc": true, "/etc/ld.so.preload": true, "/etc/apportion-share": true, "/etc/apportion-share/shares": true,
		"/etc/config": false, "/etcd": false, "/host/etc": false, "/etc/ld.so.conf.d": false, "/etc/apportion-shared": false,
	} {
		if got := Collides(mountPath); got != want {
			t.Errorf("%s: got %v, want %v", mountPath, got, want)
		}
	}
}
