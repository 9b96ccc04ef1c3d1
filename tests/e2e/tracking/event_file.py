"""The framing of TensorBoard's event files. Tests put this file in front of their scripts."""

import struct


def field(tag, body):
    return bytes([tag << 3 | 2, len(body)]) + body


def with_checksum(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    crc ^= 0xFFFFFFFF
    return data + struct.pack("<I", ((crc >> 15 | crc << 17) + 0xA282EAD8) & 0xFFFFFFFF)


def record(step, tag, value, wall_time=0):
    event = b"\x09" + struct.pack("<d", wall_time) + bytes([0x10, step]) + field(5, field(1, field(1, tag) + value))
    return with_checksum(struct.pack("<Q", len(event))) + with_checksum(event)


def scalar(step, tag, value, wall_time=0):
    return record(step, tag, b"\x15" + struct.pack("<f", value), wall_time)
