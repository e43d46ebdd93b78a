//! The order of queries, which is PostgreSQL's. It ignores weights and prefix marks.

use super::{Node, Operator, Query};

/// Bytes that compare like the query: by its size, then node by node.
pub fn comparison_key(query: &Query<'_>) -> Vec<u8> {
    let text_bytes: usize = query.operands().iter().map(|operand| operand.lexeme.len() + 1).sum();
    let mut key = Vec::new();
    key.extend((query.count() as u32).to_be_bytes());
    key.extend((text_bytes as u64).to_be_bytes());
    if let Some(root) = &query.0 {
        write_node(root, &mut key);
    }
    key
}

/// Operators come before operands. Distances and checksums sort in descending order.
fn write_node(node: &Node<'_>, key: &mut Vec<u8>) {
    match node {
        Node::Binary(operator, sides) => {
            key.push(match operator {
                Operator::FollowedBy(_) => 0,
                Operator::Or => 1,
                Operator::And => 2,
            });
            sides.iter().rev().for_each(|side| write_node(side, key));
            if let Operator::FollowedBy(distance) = operator {
                key.extend((!distance).to_be_bytes());
            }
        }
        Node::Not(child) => {
            key.push(3);
            write_node(child, key);
        }
        Node::Operand(operand) => {
            key.push(4);
            // The checksum is compared as a signed number.
            key.extend((legacy_crc(&operand.lexeme) ^ 0x7FFF_FFFF).to_be_bytes());
            key.extend(operand.lexeme.bytes().chain([0]));
        }
    }
}

/// The checksum of a lexeme. No library has it, since it combines CRC-32's reflected table with unreflected shifts.
pub(super) fn legacy_crc(lexeme: &str) -> u32 {
    let entry = |index: u32| (0..8).fold(index, |crc, _| (crc >> 1) ^ ((crc & 1) * 0xEDB8_8320));
    !lexeme.bytes().fold(u32::MAX, |crc, byte| entry((crc >> 24) ^ u32::from(byte)) ^ (crc << 8))
}
