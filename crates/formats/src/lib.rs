//! Readers for the files and patterns that users bring. Each format has one reader, shared by every crate that needs it.

pub mod absolute_path;
pub mod archive;
pub mod curves;
pub mod events;
pub mod installed_package;
pub mod log_directory;
pub mod metric_pattern;
pub mod path_pattern;
pub mod settings;
pub mod table;
pub mod text;
pub mod weights;

/// EC2's instance types and their prices in us-east-1, as CSV.
pub const EC2_PRICES: &str = include_str!("../data/ec2-us-east-1.csv");
