//! Writes the decimals of Avro and of Confluent's Protobuf types: an integer of any size, and a power of ten.

/// The conversion takes quadratic time. The limit is enough for 153 digits.
const BYTES_MAX: usize = 64;
const SCALE_MAX: usize = 256;

/// Returns an integer in big-endian two's complement, divided by ten `scale` times; `None` beyond the limits.
pub(crate) fn decimal(bytes: &[u8], scale: usize) -> Option<String> {
    if bytes.len() > BYTES_MAX || scale > SCALE_MAX {
        return None;
    }
    let is_negative = *bytes.first()? >= 0x80;
    let mut digits = vec![0; scale + 1];
    for byte in bytes {
        multiply_and_add(&mut digits, 256, if is_negative { !*byte } else { *byte });
    }
    multiply_and_add(&mut digits, 1, is_negative.into());
    let text: String = digits.iter().rev().filter_map(|digit| char::from_digit(*digit, 10)).collect();
    let (whole, fraction) = text.split_at(text.len() - scale);
    let sign = if is_negative { "-" } else { "" };
    let point = if scale > 0 { "." } else { "" };
    Some(format!("{sign}{whole}{point}{fraction}"))
}

/// The lowest digit comes first.
fn multiply_and_add(digits: &mut Vec<u32>, factor: u32, addend: u8) {
    let mut carry = u32::from(addend);
    for digit in digits.iter_mut() {
        let sum = *digit * factor + carry;
        *digit = sum % 10;
        carry = sum / 10;
    }
    while carry > 0 {
        digits.push(carry % 10);
        carry /= 10;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_may_have_more_than_128_bits() {
        let two_to_the_128 = [&[1][..], &[0; 16]].concat();
        assert_eq!(decimal(&two_to_the_128, 38).unwrap(), "3.40282366920938463463374607431768211456");
    }

    proptest::proptest! {
        #[test]
        fn whole_numbers_are_written_as_rust_writes_them(number: i128, shift in 0..128_u32) {
            let number = number >> shift;
            assert_eq!(decimal(&number.to_be_bytes(), 0), Some(number.to_string()));
        }
    }
}
