;; The imports of the profile `det-3`. specs/protocol/kernels.md §1.
(import "pocketmesh_kernels" "product"
  (func $product (param i32 i64 i32 i32 i32 i32 i32 i32 i32 i32) (result i32)))
(import "pocketmesh_kernels" "attention"
  (func $attention (param i32 i32 i32 i32 i32 i32 f32 i32 i32 i32 i32 i32) (result i32)))
(import "pocketmesh_kernels" "matmul_f32"
  (func $matmul_f32 (param i32 i32 i32 i32 i32 i32 i32 i32 i32 i32) (result i32)))
(import "pocketmesh_kernels" "matmul_f64"
  (func $matmul_f64 (param i32 i32 i32 i32 i32 i32 i32 i32 i32 i32) (result i32)))
