//! The operators that a model may use: those of convolutional networks, and those with which
//! exporters compute shapes. Each makes the program larger. `model add` reads this list too.

/// Calls a macro with the names of the operators.
macro_rules! with_operators {
    ($then:ident) => {
        $then! {
            Add, AveragePool, BatchNormalization, Cast, Clip, Concat, ConstantOfShape, Conv, Div,
            Flatten, Gather, Gemm, GlobalAveragePool, HardSigmoid, HardSwish, Identity, MatMul,
            MaxPool, Mul, Pad, ReduceMean, Relu, Reshape, Shape, Sigmoid, Slice, Softmax, Squeeze,
            Sub, Transpose, Unsqueeze
        }
    };
}

pub(crate) use with_operators;
