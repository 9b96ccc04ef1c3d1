//! Options that a command gives twice under different names.

use super::{checkout, ran};
use crate::harness::Lab;

#[test]
fn an_option_that_a_later_alias_overrides_is_named() {
    let lab = Lab::new();
    let node = lab.one();
    let code = "import argparse
p = argparse.ArgumentParser()
p.add_argument(
    '--lr',
    '--learning-rate', help='unlike --epochs')
p.add_argument('--lr-decay'); p.add_argument('-e', '--epochs')
p.parse_args()";
    let root = checkout(&lab, &[("t.py", code)]);
    for (arguments, expected) in [
        ("--lr 0.1 --learning-rate=0.5", "--lr and --learning-rate"),
        ("-e 1 --epochs 2", "-e and --epochs"),
        ("--epochs 1 --epo 2", "--epochs and --epo"),
        ("--lr 0.1 --lr-decay 0.5 --epochs 2", ""),
    ] {
        let said = ran(&node, &root, &format!("python3 t.py {arguments}"), &[]).said;
        assert_eq!(said.contains("one option"), !expected.is_empty(), "{said}");
        assert!(said.contains(expected), "{said}");
    }
}
