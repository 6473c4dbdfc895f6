//go:build linux && torture

package torture

import (
	"encoding/binary"
	"errors"
	"net"

	"golang.org/x/sys/unix"
)

// peerInode returns the inode of the other end of a local TCP connection, using sock_diag(7).
// /proc/net/tcp has it too, but every read of that file scans the kernel's whole socket table.
func peerInode(c net.Conn) (uint32, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, err
	}
	defer func() { _ = unix.Close(fd) }()
	const (
		header      = 16                    // size of struct nlmsghdr
		requestSize = header + 56           // plus struct inet_diag_req_v2
		inodeOffset = header + 4 + 48 + 4*4 // offset of the inode in struct inet_diag_msg
	)
	native, network := binary.NativeEndian, binary.BigEndian
	q := native.AppendUint32(nil, requestSize)
	q = native.AppendUint16(q, unix.SOCK_DIAG_BY_FAMILY)
	q = native.AppendUint16(q, unix.NLM_F_REQUEST)
	q = append(q, make([]byte, 8)...) // sequence number and port ID
	q = append(q, unix.AF_INET, unix.IPPROTO_TCP, 0, 0)
	q = native.AppendUint32(q, ^uint32(0)) // all states
	there, here := c.RemoteAddr().(*net.TCPAddr), c.LocalAddr().(*net.TCPAddr)
	q = network.AppendUint16(q, uint16(there.Port))
	q = network.AppendUint16(q, uint16(here.Port))
	for _, end := range []*net.TCPAddr{there, here} {
		q = append(append(q, end.IP.To4()...), make([]byte, 12)...)
	}
	q = native.AppendUint32(q, 0)          // all interfaces
	q = native.AppendUint64(q, ^uint64(0)) // no cookie
	if err := unix.Sendto(fd, q, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return 0, err
	}
	response := make([]byte, 4096)
	n, _, err := unix.Recvfrom(fd, response, 0)
	if err != nil {
		return 0, err
	}
	if n < inodeOffset+4 || native.Uint16(response[4:]) != unix.SOCK_DIAG_BY_FAMILY {
		return 0, errors.New("sock_diag did not find the peer socket")
	}
	return native.Uint32(response[inodeOffset:]), nil
}
