//go:build linux && torture

package torture

import (
	"encoding/binary"
	"errors"
	"net"

	"golang.org/x/sys/unix"
)

// inodeAcross asks the kernel for the inode of the other end of a connection on this machine. /proc/net/tcp has it too, but that is made anew for
// each reader from all that the kernel could have.
func inodeAcross(c net.Conn) (uint32, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, err
	}
	defer func() { _ = unix.Close(fd) }()
	const (
		header = 16                    // struct nlmsghdr
		asked  = header + 56           // with struct inet_diag_req_v2
		told   = header + 4 + 48 + 4*4 // where struct inet_diag_msg has the inode
	)
	native, network := binary.NativeEndian, binary.BigEndian
	q := native.AppendUint32(nil, asked)
	q = native.AppendUint16(q, unix.SOCK_DIAG_BY_FAMILY)
	q = native.AppendUint16(q, unix.NLM_F_REQUEST)
	q = append(q, make([]byte, 8)...) // no number, and no port
	q = append(q, unix.AF_INET, unix.IPPROTO_TCP, 0, 0)
	q = native.AppendUint32(q, ^uint32(0)) // in any state
	there, here := c.RemoteAddr().(*net.TCPAddr), c.LocalAddr().(*net.TCPAddr)
	q = network.AppendUint16(q, uint16(there.Port))
	q = network.AppendUint16(q, uint16(here.Port))
	for _, end := range []*net.TCPAddr{there, here} {
		q = append(append(q, end.IP.To4()...), make([]byte, 12)...)
	}
	q = native.AppendUint32(q, 0)          // on any interface
	q = native.AppendUint64(q, ^uint64(0)) // without a cookie
	if err := unix.Sendto(fd, q, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return 0, err
	}
	answer := make([]byte, 4096)
	n, _, err := unix.Recvfrom(fd, answer, 0)
	if err != nil {
		return 0, err
	}
	if n < told+4 || native.Uint16(answer[4:]) != unix.SOCK_DIAG_BY_FAMILY {
		return 0, errors.New("the kernel does not know the other end")
	}
	return native.Uint32(answer[told:]), nil
}
